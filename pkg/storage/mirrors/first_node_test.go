package mirrors

import (
	"os"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// addNewMirrors gives the service mirrors that are not made yet, and places its next task on node a.
func (w *world) addNewMirrors(size int64, names ...string) {
	svc := *w.snap.Services["db"]
	for _, name := range names {
		svc.Spec.Task.Mounts = append(svc.Spec.Task.Mounts, api.Mount{Type: api.MountVolume, Source: name, Target: "/" + name})
		w.commit(api.Mirrors.Put(w.snap, name, &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: name, Size: size}, ID: name}))
	}
	task := *w.snap.Tasks["task"]
	task.Spec = svc.Spec.Task
	task.Status = api.TaskStatus{State: api.TaskAssigned}
	w.commit([]api.Change{{Service: &svc}, {Task: &task}}, nil)
	w.lead()
}

func (w *world) lacksRoom(name string, node api.NodeID) {
	w.Helper()
	if refusal := w.propose(name, node, volume.Proposal{Kind: volume.Fail, Why: "no room on " + string(node)}); refusal != "" {
		w.Fatal(refusal)
	}
}

func TestNewMirrorLeavesANodeWithoutRoom(t *testing.T) {
	w := newWorld(t)
	w.addNewMirrors(1<<30, "data")
	w.has("data", "a> next:b")
	w.lacksRoom("data", "a")
	w.has("data", "b> next:c")
	w.homeIs("data", "b")
	w.tells()
	w.mayNot("data", "a", volume.Proposal{Kind: volume.Mount})
	w.does("data", "b", volume.Mount, volume.EndJoin)
	w.has("data", "b=c next:c")
}

func TestNewMirrorThatFitsNowhere(t *testing.T) {
	w := newWorld(t)
	w.set(drained, "c")
	w.addNewMirrors(1<<30, "data")
	w.lacksRoom("data", "a")
	w.lacksRoom("data", "b")
	w.tells("mirror-down", "cannot be made on b: no room on b. Nor on a: no room on a", "lower x-orch.size")
	w.set(func(n *api.Node) { n.Availability = api.AvailabilityActive }, "c")
	w.homeIs("data", "c")
}

func TestNewMirrorStaysWithData(t *testing.T) {
	t.Run("its own", func(t *testing.T) {
		w := newWorld(t)
		w.set(func(n *api.Node) { n.Info.Volumes = []string{"data"} }, "a")
		w.addNewMirrors(1<<30, "data")
		w.lacksRoom("data", "a")
		w.homeIs("data", "a")
		w.tells("cannot be made on a", "holds the data and fits the disk")
	})
	t.Run("that of a plain volume", func(t *testing.T) {
		w := newWorld(t, "plain")
		w.addNewMirrors(1<<30, "data")
		w.lacksRoom("data", "a")
		w.homeIs("data", "a")
	})
}

// The disk of node a has room for only one of the task's two mirrors.
func TestNewMirrorTakesTheOthersAlong(t *testing.T) {
	for _, names := range [][2]string{{"data", "log"}, {"log", "data"}} {
		fits, large := names[0], names[1]
		w := newWorld(t)
		w.addNewMirrors(1<<30, "data", "log")
		w.does(fits, "a", volume.Mount)
		w.lacksRoom(large, "a")
		w.homeIs(large, "a")
		w.does(fits, "a", volume.EndJoin)
		w.homeIs(large, "b")
		w.does(large, "b", volume.Mount)
		w.does(fits, "a", volume.Release)
		w.homeIs(fits, "b")
	}
}

// The real disk is too small for the largest mirror.
func TestFirstCopyWithoutRoom(t *testing.T) {
	w := newWorld(t)
	w.set(drained, "b", "c")
	w.addNewMirrors(api.MaxMirrorSize, "data")
	d := newDesk(w, "a")
	w.commit(nil, d.local.Remove())
	w.commit(nil, d.RemoveVolume(t.Context(), "data"))
	if room, err := d.local.Machine.Room(); err != nil || room > api.MaxMirrorSize {
		t.Skipf("this disk has room for any mirror: %d, %v", room, err)
	}
	d.step()
	w.tells("cannot be made on a: a copy needs 8.0 TiB, and the disk has only ", "iB free for mirrors")
	if _, err := os.Stat(d.content("data")); err == nil {
		t.Error("the node has made a volume, which would keep the mirror there")
	}
}
