package agent

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func (c *cluster) setLeader(exists bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reportErr = nil; !exists {
		c.reportErr = api.Errorf(api.CodeUnavailable, "no quorum")
	}
}

func (m *machine) restarted() (n int) {
	for _, did := range m.history() {
		if did == "restart a" {
			n++
		}
	}
	return n
}

func crashes(s *api.ContainerState) { s.Phase, s.ExitCode = api.ContainerExited, 3 }

// runRestartable runs the task "a" of a service that restarts after every exit.
func runRestartable(t *testing.T, edit func(*machine, *api.ServiceSpec, *api.Task)) (m *machine, c *cluster, stop func()) {
	m, c = newMachine(), newCluster()
	spec, task := &c.snap.Services["s"].Spec, assigned("a", "n1")
	spec.Restart, c.fence, task.Meta.Created = api.RestartPolicy{Condition: api.RestartAny}, 24*time.Hour, 2
	if edit != nil {
		edit(m, spec, task)
	}
	stop = run(t, m, c)
	c.put(task)
	reaches(t, c, "a", api.TaskRunning)
	return m, c, stop
}

// The container ends in the same moment as the leader. The next leader learns of the restart, and of no end.
func TestRestartWithoutLeader(t *testing.T) {
	type edit = func(*machine, *api.ServiceSpec, *api.Task)
	mounts := func(mount api.Mount) edit {
		return func(m *machine, _ *api.ServiceSpec, t *api.Task) {
			mount.Type, m.local = api.MountVolume, []string{"data"}
			t.Spec.Mounts = []api.Mount{mount}
		}
	}
	when := func(c api.RestartCondition) edit {
		return func(_ *machine, s *api.ServiceSpec, _ *api.Task) { s.Restart.Condition = c }
	}
	succeed := func(s *api.ContainerState) { s.Phase = api.ContainerExited }
	sicken := func(s *api.ContainerState) { s.Health, s.HealthOutput = api.HealthUnhealthy, "refused" }
	const crashed = "exited with code 3: cannot reach the database"
	for name, tt := range map[string]struct {
		edit  edit
		end   func(*api.ContainerState)
		state api.TaskState
		cause string // "": no restart
	}{
		"crash":                 {nil, crashes, api.TaskRunning, crashed},
		"success":               {nil, succeed, api.TaskRunning, "exited with code 0: cannot reach the database"},
		"unhealthy":             {when(api.RestartOnFailure), sicken, api.TaskRunning, "unhealthy: refused"},
		"local volume":          {mounts(api.Mount{Source: "data"}), crashes, api.TaskRunning, crashed},
		"anonymous volume":      {func(m *machine, _ *api.ServiceSpec, _ *api.Task) { m.volumes = "/data" }, crashes, api.TaskRunning, crashed},
		"success on-failure":    {when(api.RestartOnFailure), succeed, api.TaskComplete, ""},
		"never":                 {when(api.RestartNone), crashes, api.TaskFailed, ""},
		"older manager":         {when(""), crashes, api.TaskFailed, ""},
		"singleton":             {func(_ *machine, _ *api.ServiceSpec, t *api.Task) { t.Spec.Singleton = true }, crashes, api.TaskFailed, ""},
		"job":                   {func(_ *machine, s *api.ServiceSpec, _ *api.Task) { s.Mode = api.ModeReplicatedJob }, crashes, api.TaskFailed, ""},
		"declared shared":       {mounts(api.Mount{Source: "data", Shared: true}), crashes, api.TaskFailed, ""},
		"shared by its driver":  {mounts(api.Mount{Source: "other"}), crashes, api.TaskFailed, ""},
		"unhealthy with NFS":    {mounts(api.Mount{DriverOptions: map[string]string{"type": "nfs"}}), sicken, api.TaskFailed, ""},
		"engine stopped":        {nil, func(s *api.ContainerState) { crashes(s); s.SandboxRunning = false }, api.TaskShutdown, ""},
		"the engine refuses it": {func(m *machine, _ *api.ServiceSpec, _ *api.Task) { m.restartErr = errors.New("no") }, crashes, api.TaskFailed, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, c, _ := runRestartable(t, tt.edit)
				c.setLeader(false)
				m.set("a", tt.end)
				time.Sleep(time.Minute)
				c.setLeader(true)
				time.Sleep(time.Minute)
				got, want := c.status("a"), min(len(tt.cause), 1)
				if got.State != tt.state || got.Restarts.Cause != tt.cause || got.Restarts.Count != want || m.restarted() != want {
					t.Errorf("%+v after %q", got, m.history())
				}
				if want == 1 && (len(c.hints) > 0 || slices.Contains(m.history(), "keep the volumes of a")) {
					t.Errorf("the task lost its clients (%v) or its volumes: %q", c.hints, m.history())
				}
			})
		})
	}
}

// The other nodes forget a hint that is not renewed, and only a leader can put the task's end into the state.
func TestEndWithoutLeaderIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, nil)
		hintsWithin := func(d time.Duration) int {
			c.mu.Lock()
			c.hints, c.echoes = nil, true
			c.mu.Unlock()
			time.Sleep(d)
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.hints)
		}
		hintsWithin(0)
		c.setLeader(false)
		m.set("a", func(s *api.ContainerState) { crashes(s); s.SandboxRunning = false })
		time.Sleep(time.Minute)
		if hintsWithin(5*time.Second) == 0 {
			t.Error("the node no longer says that the task has died")
		}

		c.setLeader(true)
		time.Sleep(time.Minute)
		if n := hintsWithin(time.Minute); n > 0 {
			t.Errorf("%d hints after the state has the end", n)
		}
	})
}

// The container ends after the quorum is lost, and before the leader has noticed that.
func TestRestartUnderLeaderWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, nil)
		c.mu.Lock()
		c.noQuorum = true
		c.mu.Unlock()
		m.set("a", crashes)
		time.Sleep(time.Second)
		c.setLeader(false)
		time.Sleep(time.Minute)
		if m.restarted() != 1 {
			t.Errorf("%q", m.history())
		}
	})
}

// Only the report after a container's end costs the leader an entry. Heartbeats do not.
func TestHeartbeatsAskForNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, nil)
		time.Sleep(time.Minute)
		m.set("a", crashes)
		reaches(t, c, "a", api.TaskFailed)
		time.Sleep(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.barriers != 1 {
			t.Errorf("%d of %d reports asked for a quorum, want 1", c.barriers, c.reports)
		}
	})
}

// An engine that is slow to list its volumes delays the restart of a database, and does not prevent it.
func TestRestartWaitsForTheListOfVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, func(m *machine, _ *api.ServiceSpec, t *api.Task) {
			m.local = []string{"data"}
			t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data"}}
		})
		hang := func(hangs bool) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.hangs = hangs
		}
		c.setLeader(false)
		hang(true)
		m.set("a", crashes)
		time.Sleep(20 * time.Second)
		hang(false)
		time.Sleep(time.Minute)
		if m.restarted() != 1 {
			t.Errorf("%q", m.history())
		}
	})
}

func TestNoRestartByTheNode(t *testing.T) {
	for name, before := range map[string]func(*testing.T, *machine, *cluster, func()){
		"with a leader": func(*testing.T, *machine, *cluster, func()) {},
		"during an election": func(_ *testing.T, _ *machine, c *cluster, _ func()) {
			c.setLeader(false)
			time.AfterFunc(2*time.Second, func() { c.setLeader(true) })
		},
		"being stopped": func(_ *testing.T, _ *machine, c *cluster, _ func()) {
			c.want("a", api.DesiredDrain)
			synctest.Wait()
			c.setLeader(false)
		},
		"after a reboot": func(t *testing.T, m *machine, c *cluster, stop func()) {
			stop()
			c.setLeader(false)
			m.set("a", func(s *api.ContainerState) { crashes(s); s.SandboxRunning = false })
			run(t, m, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, c, stop := runRestartable(t, nil)
				before(t, m, c, stop)
				m.set("a", crashes)
				time.Sleep(time.Minute)
				c.setLeader(true)
				await(t, "the end is reported", func() bool { return c.status("a").State.Terminal() })
				if m.restarted() != 0 {
					t.Errorf("%q", m.history())
				}
			})
		})
	}
}

// The first restart is immediate, and the later ones are delayed. Attempts of the leader count too.
func TestRestartPolicyWithoutLeader(t *testing.T) {
	for earlier, want := range [][]time.Duration{{0, 20 * time.Second, 20 * time.Second}, {20 * time.Second, 20 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			m, c, _ := runRestartable(t, func(_ *machine, s *api.ServiceSpec, _ *api.Task) {
				s.Restart.Delay, s.Restart.MaxAttempts = 20*time.Second, 3
			})
			if earlier > 0 {
				old := assigned("old", "n1")
				old.Meta.Created, old.Status = 1, api.TaskStatus{State: api.TaskFailed, At: time.Now(), Removed: true}
				c.put(old)
			}
			c.setLeader(false)
			time.Sleep(time.Minute)
			var got []time.Duration
			for range 5 {
				n, crashed := m.restarted(), time.Now()
				m.set("a", crashes)
				for synctest.Wait(); m.restarted() == n && time.Since(crashed) < time.Minute; synctest.Wait() {
					time.Sleep(time.Second)
				}
				if m.restarted() > n {
					got = append(got, time.Since(crashed))
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("delays after %d earlier exits (-want +got):\n%s", earlier, diff)
			}
			c.setLeader(true)
			if s := reaches(t, c, "a", api.TaskFailed); s.Restarts.Count != len(want) {
				t.Errorf("%+v", s)
			}
		})
	}
}

// A worker that exits on purpose is restarted at once, and uses no attempt. The leader learns how long it has run.
func TestWorkerWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, func(_ *machine, s *api.ServiceSpec, _ *api.Task) {
			s.Restart.Delay, s.Restart.MaxAttempts, s.Ports = api.DefaultRestartDelay, 1, nil
		})
		work := func() {
			time.Sleep(time.Minute)
			m.set("a", func(s *api.ContainerState) {
				s.Phase, s.StartedAt, s.FinishedAt = api.ContainerExited, time.Now().Add(-time.Minute), time.Now()
			})
			time.Sleep(time.Second)
			synctest.Wait()
		}
		c.setLeader(false)
		for run := 1; run <= 3; run++ {
			if work(); m.restarted() != run {
				t.Fatalf("%d restarts after %d runs", m.restarted(), run)
			}
		}
		c.setLeader(true)
		work()
		if s := reaches(t, c, "a", api.TaskComplete); s.Ran != time.Minute || s.Restarts.Count != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// The leader cannot see the health check of an image. An exit before that check has passed is not on purpose.
func TestExitBeforeImagesCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.health = api.HealthStarting
		run(t, m, c)
		task := assigned("a", "n1")
		c.put(task)
		reaches(t, c, "a", api.TaskStarting)
		time.Sleep(time.Minute)
		m.set("a", func(s *api.ContainerState) {
			s.Phase, s.Health, s.StartedAt, s.FinishedAt = api.ContainerExited, api.HealthNone, time.Now().Add(-time.Minute), time.Now()
		})
		ended := api.Task{Spec: task.Spec, Status: reaches(t, c, "a", api.TaskComplete)}
		if ended.EndedOnPurpose(&api.Service{Spec: api.ServiceSpec{Restart: api.RestartPolicy{Condition: api.RestartAny}}}) {
			t.Errorf("the exit counts as on purpose: %+v", ended.Status)
		}
	})
}

// A leader that returns during the delay replaces the task, and the node leaves the container alone.
func TestLeaderReturnsDuringTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c, _ := runRestartable(t, func(_ *machine, s *api.ServiceSpec, _ *api.Task) { s.Restart.Delay = time.Minute })
		c.setLeader(false)
		for range 2 {
			m.set("a", crashes)
			time.Sleep(10 * time.Second)
		}
		c.setLeader(true)
		reaches(t, c, "a", api.TaskFailed)
		if time.Sleep(time.Hour); m.restarted() != 1 {
			t.Errorf("%q", m.history())
		}
	})
}
