package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// haltRig has the task "a" on n1, whose pre_stop and exit take 20 s each. Both are longer than a hint lasts.
type haltRig struct {
	t *testing.T
	m *machine
	c *cluster
	a *Agent
}

func newHaltRig(t *testing.T) *haltRig {
	m, c := newMachine(), newCluster()
	m.stopTime, c.echoes = 20*time.Second, true
	r := &haltRig{t, m, c, newAgent(m, c, newLease())}
	runAgent(t, r.a)
	task := assigned("a", "n1")
	task.Spec.Hooks, task.Spec.StopGrace = &api.Hooks{PreStop: hookList("20s")}, time.Hour
	task.Endpoint.State = api.EndpointReady
	c.put(task)
	reaches(t, c, "a", api.TaskRunning)
	return r
}

func (r *haltRig) addReplica() {
	other := assigned("b", "n2")
	other.Slot, other.Status.State, other.Endpoint = 2, api.TaskRunning, api.Endpoint{Addr: addr.Next(), State: api.EndpointReady}
	r.c.put(other)
	synctest.Wait()
}

// reach is what the node's data plane does with the task "a".
type reach struct{ HasNetwork, KeepsFlows, GetsClients, ClientsWait bool }

func (r *haltRig) reach() (got reach) {
	plan, _ := r.m.lastPlan()
	for _, e := range plan.Endpoints {
		got.HasNetwork = got.HasNetwork || e.Addr == addr
	}
	for _, f := range plan.Frontends {
		got.ClientsWait = f.Wait > 0
		for _, b := range f.Backends {
			if b.Addr == addr {
				got.KeepsFlows, got.GetsClients = true, !b.Draining && !got.ClientsWait
			}
		}
	}
	return got
}

// halt compares the reach at once, during pre_stop, after the signal, and after the exit.
func (r *haltRig) halt(inOrder HaltOrder, before, after reach) {
	r.t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- r.a.Halt(r.t.Context(), inOrder) }()
	var got []reach
	for _, pause := range []time.Duration{time.Millisecond, 18 * time.Second, 18 * time.Second, 10 * time.Second} {
		time.Sleep(pause)
		synctest.Wait()
		got = append(got, r.reach())
	}
	if diff := cmp.Diff([]reach{before, before, before, after}, got); diff != "" {
		r.t.Errorf("the task's reach (-want +got):\n%s", diff)
	}
	if err := <-ended; err != nil {
		r.t.Error(err)
	}
}

func atOnce(_ *api.Task, stop func() error) error { return stop() }

func TestHaltKeepsTheNetworkUntilTheExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHaltRig(t)
		r.addReplica()
		r.halt(atOnce, reach{HasNetwork: true, KeepsFlows: true}, reach{})
	})
}

func TestHaltLetsTheLastTasksClientsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHaltRig(t)
		r.c.snap.Services["s"].Spec.Replicas = 1
		r.halt(atOnce, reach{HasNetwork: true, KeepsFlows: true, ClientsWait: true}, reach{ClientsWait: true})
	})
}

func TestHaltKeepsTheNetworkForASidecar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHaltRig(t)
		r.addReplica()
		sidecar := assigned("side", "n1")
		sidecar.ServiceID, sidecar.NetworkOf, sidecar.Endpoint = "other", "a", api.Endpoint{}
		r.c.put(sidecar)
		synctest.Wait()
		sidecarLast := func(t *api.Task, stop func() error) error {
			if t.ID == sidecar.ID {
				time.Sleep(time.Minute)
			}
			return stop()
		}
		keeps := reach{HasNetwork: true, KeepsFlows: true}
		r.halt(sidecarLast, keeps, keeps)
		synctest.Wait()
		if got := r.reach(); got != (reach{}) {
			t.Errorf("after the end of both: %+v", got)
		}
	})
}
