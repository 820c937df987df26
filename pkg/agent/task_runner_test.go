package agent

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A task's status names its anonymous volumes, also after its end. The status of a task that
// cannot start names those of the slot's last task.
func TestAnonymousVolumesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			inherited, has string
			startErr       error
			want           string
		}{
			{"", "/data", nil, "/data"},
			{"/data", "/data, /more", nil, "/data, /more"},
			{"/data", "", nil, ""}, // the new image has none
			{"/data", "/data", errors.New("no such command"), "/data"},
		} {
			m, c := newMachine(), newCluster()
			m.volumes, m.startErr, m.adoptErr = tt.has, tt.startErr, errors.New("not kept") // does not delay the end
			stop := run(t, m, c)
			task := assigned("a", "n1")
			task.Status.AnonymousVolumes = tt.inherited
			c.put(task)
			last := api.TaskRejected
			if tt.startErr == nil {
				reaches(t, c, "a", api.TaskRunning)
				m.set("a", func(s *api.ContainerState) { s.Phase, s.ExitCode = api.ContainerExited, 1 })
				last = api.TaskFailed
			}
			if got := reaches(t, c, "a", last).AnonymousVolumes; got != tt.want {
				t.Errorf("inherits %q, has %q: reported %q", tt.inherited, tt.has, got)
			}
			if kept := slices.Contains(m.history(), "keep the volumes of a"); kept != (tt.startErr == nil && tt.has != "") {
				t.Errorf("inherits %q, has %q: kept after its end: %v", tt.inherited, tt.has, kept)
			}
			stop()
		}
	})
}

// A leader of version 0.1 stores the status without the volumes and the port. The next leader gets them.
func TestContainerFactsAreReportedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.volumes, m.exposed = "/data", 3000
		run(t, m, c)
		c.put(assigned("a", "n1"))
		reaches(t, c, "a", api.TaskRunning)
		complete := func() bool { s := c.status("a"); return s.AnonymousVolumes == "/data" && s.ExposedPort == 3000 }
		await(t, "the managers have the facts", complete)
		for _, strip := range []func(*api.TaskStatus){
			func(s *api.TaskStatus) { s.AnonymousVolumes = "" }, func(s *api.TaskStatus) { s.ExposedPort = 0 },
		} {
			c.mu.Lock()
			stripped := *c.snap.Tasks["a"]
			strip(&stripped.Status)
			c.putLocked(&stripped)
			c.mu.Unlock()
			await(t, "the managers have the facts again", complete)
		}
	})
}

// A runner sleeps while its task's desired state is unchanged, whatever else changes.
func TestUnchangedTaskWakesNobody(t *testing.T) {
	m, c := newMachine(), newCluster()
	a := New(Config{Node: "n1", Runtime: m, Links: m, Dataplane: m, Tunnels: wires{m}, Names: m, Gossip: c, Managers: c, Fence: newLease(), Now: time.Now})
	plain, filled := assigned("a", "n1"), assigned("b", "n1")
	filled.Spec.Hostname = "web-{{.Node.ID}}"
	for _, task := range []*api.Task{plain, filled} {
		w := newTaskRunner(a, task.ID)
		w.setDesired(task, c.snap.Nodes["n1"], false, 0)
		_, changed := w.desired.Get()
		w.setDesired(task, c.snap.Nodes["n1"], false, 0)
		select {
		case <-changed:
			t.Errorf("the runner of %s was woken without a change", task.ID)
		default:
		}
	}
}

// The status says which volumes have files from the task's first readiness on, and keeps that after its end.
func TestFilesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		defer run(t, m, c)()
		task := assigned("a", "n1")
		task.Status.Files = api.VolumeFiles{Empty: "/of/the/last/task"}
		c.put(task)
		running := reaches(t, c, "a", api.TaskRunning)
		if running.Files != (api.VolumeFiles{}) {
			t.Errorf("a task whose node cannot tell has %+v", running.Files)
		}
		time.Sleep(time.Minute)
		files := api.VolumeFiles{Filled: "/data", Empty: "/more"}
		m.set("a", func(s *api.ContainerState) { s.Files = files })
		time.Sleep(time.Minute)
		if got := c.status("a"); got.Files != files || !got.At.Equal(running.At) {
			t.Errorf("after the first write: %+v; it has run since %v", got, running.At)
		}
		m.set("a", func(s *api.ContainerState) { s.Phase, s.ExitCode, s.Files = api.ContainerExited, 1, api.VolumeFiles{} })
		if got := reaches(t, c, "a", api.TaskFailed).Files; got != files {
			t.Errorf("after its end: %+v", got)
		}
	})
}
