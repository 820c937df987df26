package scheduler

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A slot's next task goes to the node with its anonymous volumes, if that node suits.
func TestPlanAnonymousVolumes(t *testing.T) {
	ran := func(state api.TaskState, created api.Index, volumes string) func(*api.Task) {
		return func(t *api.Task) {
			t.Meta.Created, t.Status.State, t.Status.AnonymousVolumes, t.EndedAt = created, state, volumes, now
		}
	}
	// Without volumes the task would go to node a. Node b has its volumes.
	db := func() *cluster {
		return newCluster("a", "b").service("db", nil).service("web", nil).task("w1", "web", 1, "b", nil).
			task("1", "db", 1, "b", ran(api.TaskShutdown, 5, "/data"))
	}
	withVolumes := func(c *cluster) *cluster {
		for _, t := range c.Tasks {
			t.Status.AnonymousVolumes = "/data"
		}
		return c
	}
	tests := []struct {
		name string
		c    *cluster
		want map[string]string
	}{
		{"same node", db().task("2", "db", 1, "", nil), map[string]string{"2": "b"}},
		{"waits while the predecessor runs",
			db().task("1", "db", 1, "b", ran(api.TaskRunning, 5, "/data")).task("2", "db", 1, "", nil),
			map[string]string{"2": "waits for the end of the previous task blog_db.1 on host-b, which writes to the volume /data"}},
		{"another slot", db().task("2", "db", 2, "", nil), map[string]string{"2": "a"}},
		{"the last task had no anonymous volumes", db().task("0", "db", 1, "b", ran(api.TaskFailed, 6, "")).task("2", "db", 1, "", nil), map[string]string{"2": "a"}},
		{"a rollback from a mount at that path",
			db().task("0", "db", 1, "b", func(t *api.Task) {
				ran(api.TaskShutdown, 6, "")(t)
				t.Spec.Mounts = []api.Mount{{Type: api.MountBind, Source: "/srv", Target: "/data"}}
			}).task("2", "db", 1, "", nil),
			map[string]string{"2": "b"}},
		{"only an earlier task had some",
			db().task("0", "db", 1, "a", ran(api.TaskFailed, 6, "/data")).task("w2", "web", 2, "a", nil).task("w3", "web", 3, "a", nil).task("2", "db", 1, "", nil),
			map[string]string{"2": "a"}},
		{"the last task could not be started on another node",
			db().task("0", "db", 1, "a", ran(api.TaskRejected, 6, "")).task("2", "db", 1, "", nil), map[string]string{"2": "b"}},
		{"the node is down",
			db().node("b", func(n *api.Node) { n.State = api.NodeDown }).task("2", "db", 1, "", nil), map[string]string{"2": "a"}},
		{"the node is drained",
			db().node("b", func(n *api.Node) { n.Availability = api.AvailabilityDrain }).task("2", "db", 1, "", nil), map[string]string{"2": "a"}},
		{"a lost task may still run",
			db().task("1", "db", 1, "b", ran(api.TaskOrphaned, 5, "/data")).task("2", "db", 1, "", nil),
			map[string]string{"2": "waits for node host-b, which has returned but not yet ended the last task with the volume /data"}},
		{"the node could not get the image",
			db().task("0", "db", 1, "b", func(t *api.Task) { ran(api.TaskRejected, 6, "/data")(t); t.Status.NoImage = true }).task("2", "db", 1, "", nil),
			map[string]string{"2": "no suitable node: 1 could not get the image  a moment ago, 1 without the volume /data, which is on host-b"}},
		{"the node could not get the image, and the service keeps failing there",
			withVolumes(db().failures("db", "b", 5, time.Minute)).task("0", "db", 1, "b", func(t *api.Task) { ran(api.TaskRejected, 6, "/data")(t); t.Status.NoImage = true }).
				task("2", "db", 1, "", nil),
			map[string]string{"2": "a"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { check(t, tt.c, tt.want) })
	}
}

// A placed task's status names the anonymous volumes of its predecessor. If the task then cannot be
// started, its successor still goes to the same node.
func TestInheritAnonymousVolumes(t *testing.T) {
	c := newCluster("a").service("db", nil).task("2", "db", 1, "", nil).
		task("1", "db", 1, "a", func(t *api.Task) { t.Status = api.TaskStatus{State: api.TaskFailed, AnonymousVolumes: "/data"} })
	changes := new(Scheduler).Plan(&c.Snapshot, now)
	if len(changes) != 1 || changes[0].Task.Status.AnonymousVolumes != "/data" {
		t.Errorf("planned: %+v", changes)
	}
}

// The history of a task on another node names the anonymous volumes that it does not find there.
func TestLeaveAnonymousVolumesBehind(t *testing.T) {
	c := newCluster("a", "b").service("db", nil).node("a", func(n *api.Node) { n.State = api.NodeDown }).task("2", "db", 1, "", nil).
		task("1", "db", 1, "a", func(t *api.Task) { t.Status = api.TaskStatus{State: api.TaskOrphaned, AnonymousVolumes: "/data"} })
	changes := new(Scheduler).Plan(&c.Snapshot, now)
	const want = "placed on host-b: 1 of 2 nodes suited, this one had 0 tasks of the service and 0 in all; the task starts with empty volumes, the data of /data stays on host-a"
	if len(changes) != 1 || len(changes[0].Task.History) != 1 || changes[0].Task.History[0].What != want {
		t.Errorf("planned: %+v", changes)
	}
}

// Tasks with anonymous volumes do not move to a new node.
func TestRebalanceKeepsAnonymousVolumes(t *testing.T) {
	for _, volumes := range []string{"", "/data"} {
		on := func(created api.Index) func(*api.Task) {
			return func(t *api.Task) {
				t.Meta.Created, t.Status.AnonymousVolumes, t.Endpoint.State = created, volumes, api.EndpointReady
			}
		}
		c := newCluster("a", "b").service("db", func(s *api.Service) { s.Spec.Replicas = 2 }).
			task("1", "db", 1, "a", on(1)).task("2", "db", 2, "a", on(2))
		if got, want := len(Moves(&c.Snapshot, now)), map[string]int{"": 1, "/data": 0}[volumes]; got != want {
			t.Errorf("with volumes at %q %d tasks move, want %d", volumes, got, want)
		}
	}
}
