package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A node is ready again before it reports on its absent tasks.
func TestPausedPrimaryKeepsItsAbsentTask(t *testing.T) {
	w := newWorld(t, "data")
	w.set(paused, "a")
	w.set(func(n *api.Node) { n.State, n.Absence = api.NodeDown, api.AbsenceDaemon }, "a")
	for _, task := range api.Sorted(w.snap.Tasks) {
		absent := *task
		absent.Status.State, absent.Desired = api.TaskOrphaned, api.DesiredRun
		w.commit([]api.Change{{Task: &absent}}, nil)
	}
	w.lead()
	w.has("data", "a=b next:b")
	w.set(func(n *api.Node) { n.State, n.Absence = api.NodeReady, "" }, "a")
	w.has("data", "a=b next:b")
}
