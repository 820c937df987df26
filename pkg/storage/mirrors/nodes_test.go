package mirrors

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Only the daemon of b is away, so the link holds until the primary ends it.
func TestLinkToARemovedNodeEnds(t *testing.T) {
	w := newWorld(t, "data")
	w.set(drained, "c")
	w.set(down, "b")
	w.commit(nil, w.remove("b"))
	w.has("data", "a=b next:a")
	w.tells("mirror-single", "no node can take the second")
	w.does("data", "a", volume.GoAlone)
	w.has("data", "a> next:")
}

func TestEmptyMachineIsNoCurrentCopy(t *testing.T) {
	w := newWorld(t, "data")
	w.set(drained, "c")
	w.set(down, "b")
	w.commit(nil, w.remove("b"))
	w.join("b2", "b")
	w.lead()
	if w.remove("a") == nil {
		t.Fatal("the node with the only copy was removed")
	}
	w.has("data", "a=b next:b2")
}

func memory(bytes int64) func(*api.Node) { return func(n *api.Node) { n.Info.MemoryBytes = bytes } }

// editService changes the service that mounts the volumes.
func (w *world) editService(edit func(*api.ServiceSpec)) {
	next := *w.snap.Services["db"]
	edit(&next.Spec)
	w.commit([]api.Change{{Service: &next}}, nil)
	w.lead()
}

func TestSecondCopyLeavesANodeThatCannotRunTheTask(t *testing.T) {
	for name, c := range map[string]struct {
		node    func(*api.Node)
		service func(*api.ServiceSpec)
		says    string
	}{
		"memory": {memory(2 << 30), func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = 8 << 30 }, "b is without 8192 MiB of memory"},
		"log driver": {
			func(n *api.Node) { n.Info.LogDrivers = []string{"local"} },
			func(s *api.ServiceSpec) { s.Task.Log = &api.LogConfig{Driver: "loki"} }, "b is without the log driver loki",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "data")
			w.set(drained, "c")
			w.set(c.node, "b")
			w.editService(c.service)
			w.tells("mirror-single", "cannot fail over", c.says)
			w.set(func(n *api.Node) { n.Availability = api.AvailabilityActive }, "c")
			w.has("data", "a=b next:c")
		})
	}
}

// Other tasks have reserved the memory of b when it takes over.
func TestPrimaryLeavesANodeWithoutRoom(t *testing.T) {
	w := newWorld(t, "data")
	w.set(memory(10<<30), "a", "b", "c")
	w.editService(func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = 8 << 30 })
	spec := w.snap.Services["db"].Spec.Task
	other := api.TaskSpec{Reservations: spec.Reservations}
	w.stopTask()
	w.set(down, "a")
	w.pass(unplannedWait)
	w.does("data", "b", volume.Mount)
	w.commit([]api.Change{
		{Task: &api.Task{ID: "other", ServiceID: "other", NodeID: "b", Spec: other, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}},
		{Task: &api.Task{ID: "next", ServiceID: "db", Slot: 1, Spec: spec, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskPending}}},
	}, nil)
	w.does("data", "b", volume.EndJoin)
	w.has("data", "b=c next:c leave")
	w.does("data", "b", volume.Release)
	w.does("data", "c", volume.Mount, volume.EndJoin)
	w.has("data", "c=b next:b")
}

// The leader forgets a fault after a while, and the primary tries again.
func TestOnlyGoodCopyIsNotRemovedBetweenTwoAttempts(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b")
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "its copy is missing"})
	w.now = w.now.Add(faultMemory)
	w.lead()
	if w.remove("b") == nil {
		t.Error("the node with the second copy was removed")
	}
}

// Such a deploy is a mistake, and the service's earlier version may still run.
func TestReservationThatFitsNowhereCostsNoCopy(t *testing.T) {
	w := newWorld(t, "data")
	w.set(memory(2<<30), "a", "b", "c")
	w.editService(func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = 8 << 30 })
	w.has("data", "a=b next:b")
	w.tells()
	w.set(down, "a")
	w.changesAfter(unplannedWait, "b=a next:a", "b=a next:c")
}

func TestPrimaryDoesNotStayOnANodeThatIsTooSmall(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "c")
	w.set(memory(2<<30), "b")
	w.editService(func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = 8 << 30 })
	w.stopTask()
	w.set(down, "a")
	w.set(ready, "c")
	w.does("data", "b", volume.Mount, volume.EndJoin, volume.Release)
	w.homeIs("data", "c")
}

func TestSecondCopyGoesToANodeWithTheServicesPaths(t *testing.T) {
	w := newWorld(t, "data")
	w.editService(func(s *api.ServiceSpec) {
		s.Task.Mounts = append(slices.Clone(s.Task.Mounts), api.Mount{Type: api.MountBind, Source: "/srv/.env", Target: "/.env"})
	})
	asked := []string{"/srv/.env"}
	answers := home.Answers{Asked: asked, ByNode: map[api.NodeID]*api.Paths{"a": {}, "b": {Paths: asked}, "c": {}}}
	changes, _, err := home.Deploy{Before: w.snap, After: w.snap, Services: api.Sorted(w.snap.Services), Answers: answers}.Plan()
	w.commit(changes, err)
	w.lead()
	w.has("data", "a=b next:c")
}

// The scheduler sends a task to the node that has one of its volumes, also if no task has used that volume yet.
func TestMirrorFollowsAVolumeThatNoTaskHasUsed(t *testing.T) {
	w := newWorld(t, "data")
	w.set(func(n *api.Node) { n.Info.Volumes = []string{"imported"} }, "c")
	next := *w.snap.Services["db"]
	next.Spec.Task.Mounts = []api.Mount{next.Spec.Task.Mounts[0], {Type: api.MountVolume, Source: "imported", Target: "/imported"}}
	w.commit([]api.Change{{Service: &next}}, nil)
	w.lead()
	w.homeIs("imported", "c")
	w.has("data", "a=b next:c")
	w.set(paused, "c") // the tasks could not start there
	w.has("data", "a=b next:b")
}
