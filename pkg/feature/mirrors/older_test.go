package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
)

// older makes a node a worker that runs a version without mirrors.
func older(n *api.Node) { n.Role, n.Info.Features = api.RoleWorker, nil }

// An older node has no keeper. Its engine would give the task an empty volume.
func TestNoTaskStartsOnAnOlderNode(t *testing.T) {
	for name, history := range map[string]func(*world){
		"the primary's machine is installed anew": func(w *world) {
			w.does("data", "a", volume.GoAlone)
			w.commit([]api.Change{{Node: w.snap.Nodes["a"], Delete: true}}, nil)
			w.join("new", "a")
			w.set(older, "new")
		},
		"the second copy's node is downgraded, and the primary's is removed": func(w *world) {
			w.set(older, "b")
			_ = w.remove("a") // a refusal is right too
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "data")
			w.stopTask()
			history(w)
			if n := w.snap.Nodes[w.mirror("data").Primary.Node]; !n.Info.MayMirror() && w.snap.HoldOn(w.snap.Tasks["task"], n) == "" {
				t.Errorf("the task may start on %s; the problems are %+v", n.ID, problems(w.snap, w.now))
			}
		})
	}
}

// An older node carries out no order.
func TestPrimaryIsDowngraded(t *testing.T) {
	w := newWorld(t, "data")
	w.set(older, "a")
	w.stopTask()
	w.lead()
	if m := w.mirror("data"); m.Primary.Node != "b" {
		t.Errorf("the tasks wait for the order %q on %s; the problems are %+v", m.Order, m.Primary.Node, problems(w.snap, w.now))
	}
}
