package agent

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// lastTask runs the only task of a service, and tells it to stop for a successor.
func lastTask(t *testing.T, m *machine, change func(*api.TaskSpec)) *cluster {
	c := newCluster()
	c.snap.Services["s"].Spec.Replicas = 1
	run(t, m, c)
	task := assigned("a", "n1")
	task.Spec.StopGrace = time.Hour
	change(&task.Spec)
	c.put(task)
	reaches(t, c, "a", api.TaskRunning)
	c.edit("a", func(t *api.Task) {
		t.Desired, t.Endpoint.State, t.Followed = api.DesiredStop, api.EndpointDraining, true
	})
	return c
}

func (c *cluster) edit(id api.TaskID, change func(*api.Task)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.snap.Tasks[id]
	change(&next)
	c.putLocked(&next)
}

func (c *cluster) confirmClosing() {
	c.edit("a", func(t *api.Task) { t.ClosedRound = t.Status.Closing })
}

func (m *machine) setOpen(connections int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open = connections
}

// expectAfter checks the task's request to close its endpoint, and whether it has got the stop signal.
func expectAfter(t *testing.T, d time.Duration, m *machine, c *cluster, round int, stopped bool) {
	t.Helper()
	time.Sleep(d)
	if got, did := c.status("a").Closing, slices.Contains(m.history(), "stop a"); got != round || did != stopped {
		t.Fatalf("round %d, stopped %v; want %d, %v", got, did, round, stopped)
	}
}

func TestEndpointIsClosedBeforeTheSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.open = 1
		c := lastTask(t, m, func(*api.TaskSpec) {})
		expectAfter(t, time.Minute, m, c, 0, false) // new clients are served while a connection delays the signal
		m.setOpen(0)
		expectAfter(t, 3*time.Second, m, c, 1, false)

		m.setOpen(1) // a last client, which stays
		c.confirmClosing()
		expectAfter(t, time.Second, m, c, 1, false)
		expectAfter(t, 2*time.Second, m, c, 0, false)

		m.setOpen(0)
		expectAfter(t, time.Second, m, c, 2, false)
		c.confirmClosing()
		expectAfter(t, 10*time.Millisecond, m, c, 2, true)
	})
}

// Under steady load, the connections end only once the endpoint is closed. The last ones still get their responses.
func TestLastClientsOutlastTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.open = 1
		c := lastTask(t, m, func(s *api.TaskSpec) { s.StopGrace = 10 * time.Second })
		expectAfter(t, 11*time.Second, m, c, 1, false)
		m.setOpen(2)
		c.confirmClosing()
		expectAfter(t, time.Second, m, c, 1, false)
		m.setOpen(1)
		expectAfter(t, 200*time.Millisecond, m, c, 1, true)
	})
}

// Callers of the task's own address, and the clients of older nodes, come although the endpoint is closed.
func TestDirectCallersDoNotProlongTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.traffic = func() []api.Connection { // a new one in every second
			client := netip.AddrPortFrom(netip.MustParseAddr("192.0.2.9"), uint16(time.Now().Unix()))
			return []api.Connection{{ID: api.ConnectionID{Client: client, Port: 80}, In: api.Flow{Bytes: 100, Packets: 1}}}
		}
		c := lastTask(t, m, func(s *api.TaskSpec) { s.StopGrace = 10 * time.Second })
		expectAfter(t, 10*time.Second, m, c, 1, false)
		c.confirmClosing()
		expectAfter(t, closePatience+time.Second, m, c, 1, true)
	})
}

// The earlier daemon has sent the signal. The server listens no more, and finishes a request.
func TestEndpointStaysClosedAfterARestartOfTheDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		c.snap.Services["s"].Spec.Replicas = 1
		stop := run(t, m, c)
		task := assigned("a", "n1")
		task.Spec.StopGrace = time.Hour
		c.put(task)
		reaches(t, c, "a", api.TaskRunning)
		stop()
		m.open, m.listeners = 1, nil
		c.edit("a", func(t *api.Task) {
			t.Desired, t.Endpoint.State, t.Followed = api.DesiredStop, api.EndpointDraining, true
			t.Status.Closing, t.ClosedRound, t.Endpoint.Closed = 1, 1, true
		})
		run(t, m, c)
		expectAfter(t, 10*time.Second, m, c, 1, false)
	})
}

// A client that came during pre_stop delays the signal. New clients are served meanwhile, and the grace period still ends.
func TestRequestOutlastsPreStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		c := lastTask(t, m, func(s *api.TaskSpec) { s.StopGrace, s.Hooks = time.Minute, &api.Hooks{PreStop: hookList("7s")} })
		expectAfter(t, time.Second, m, c, 1, false)
		c.confirmClosing()
		expectAfter(t, 4*time.Second, m, c, 0, false)
		m.setOpen(1)
		expectAfter(t, 5*time.Second, m, c, 2, false)
		c.confirmClosing()
		expectAfter(t, 5*time.Second, m, c, 0, false)
		expectAfter(t, 50*time.Second, m, c, 0, false)
		expectAfter(t, 3*time.Second, m, c, 3, false)
		c.confirmClosing()
		expectAfter(t, 2*time.Second, m, c, 3, true)
	})
}

// A sidecar has had the endpoint closed, and has ended. A connection delays the signal of its owner.
func TestOwnerServesAfterItsSidecar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.open = 1
		c := lastTask(t, m, func(*api.TaskSpec) {})
		c.edit("a", func(t *api.Task) { t.Endpoint.Closed = true })
		expectAfter(t, time.Second, m, c, 1, false)
		c.confirmClosing()
		expectAfter(t, 5*time.Second, m, c, 0, false)
	})
}

// post_start may form the group, as rs.initiate does in MongoDB.
func TestSuccessorAwaitsPeersInPostStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		run(t, m, c)
		task := assigned("a", "n1")
		task.Successor, task.Spec.Hooks = true, &api.Hooks{PostStart: hookList("1m")}
		c.put(task)
		time.Sleep(peersAfter + time.Second)
		if status := c.status("a"); !status.AwaitsPeers {
			t.Errorf("peers do not reach the task: %+v", status)
		}
	})
}

func TestStopWithoutTheLeadersWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		c := lastTask(t, m, func(*api.TaskSpec) {})
		expectAfter(t, confirmPatience-time.Second, m, c, 1, false)
		expectAfter(t, 2*time.Second, m, c, 1, true)
	})
}

// pre_stop may end the server, so clients wait from its start. They are served again if the server goes on listening.
func TestClosingAroundPreStop(t *testing.T) {
	for name, listens := range map[string]bool{"the hook sleeps": true, "the hook ends the server": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine()
				c := lastTask(t, m, func(s *api.TaskSpec) { s.Hooks = &api.Hooks{PreStop: hookList("20s")} })
				expectAfter(t, time.Second, m, c, 1, false)
				if slices.Contains(m.history(), "hook pre_stop[0]") {
					t.Fatal("the hook runs while clients still come")
				}
				if !listens {
					m.mu.Lock()
					m.listeners = nil
					m.mu.Unlock()
					c.confirmClosing()
					expectAfter(t, 10*time.Second, m, c, 1, false)
					expectAfter(t, 12*time.Second, m, c, 1, true)
					return
				}
				c.confirmClosing()
				expectAfter(t, 10*time.Second, m, c, 0, false)
				expectAfter(t, 12*time.Second, m, c, 2, false)
				c.confirmClosing()
				expectAfter(t, time.Second, m, c, 2, true)
			})
		})
	}
}

func TestSuccessorAwaitsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.health, m.listeners = api.HealthStarting, listening("127.0.0.1:2380")
		run(t, m, c)
		task := assigned("a", "n1")
		task.Successor = true
		c.put(task)
		time.Sleep(20 * time.Second)
		m.mu.Lock()
		m.listeners = listening("0.0.0.0:2380")
		m.mu.Unlock()
		began := time.Now()
		await(t, "the task awaits its peers", func() bool { return c.status("a").AwaitsPeers })
		if took := time.Since(began); took < peersAfter || took > peersAfter+2*maxListen {
			t.Errorf("reported %v after the task began to listen", took)
		}
	})
}

// A node refuses the clients of a silent machine by its own probes. The leader need not know.
func TestSilentMachineGetsNoClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		task := assigned("b", "n2")
		task.Status.State, task.Endpoint.State = api.TaskRunning, api.EndpointReady
		c.put(task)
		var answers atomic.Bool
		a := newAgent(m, c, newLease())
		a.Probe = func(context.Context, *api.Node) bool { return answers.Load() }
		runAgent(t, a)
		expect := func(after time.Duration, why string, draining bool) {
			t.Helper()
			time.Sleep(after)
			if plan, _ := m.lastPlan(); plan.Frontends[0].Backends[0].Draining != draining {
				t.Fatalf("%s: %+v", why, plan.Frontends[0].Backends)
			}
		}
		answers.Store(true)
		c.rumour(map[api.NodeID]bool{"n2": true}, nil)
		expect(time.Minute, "only the daemon is away", false)
		answers.Store(false)
		expect(api.SilencePatience-time.Second, "the machine may return", false)
		expect(3*time.Second, "the machine is silent", true)
		c.rumour(nil, nil)
		expect(10*time.Millisecond, "the machine is back", false)
	})
}
