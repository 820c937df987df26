package departure

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// moveWatch follows the tasks that move away from a leaving node.
type moveWatch struct {
	node  api.NodeID
	began api.Index // the node's version at the first look
	clock overview.DrainClock
}

// awaited returns a progress line while the drain waits for a migration or for a moved task, and otherwise "". It also
// returns an error if that task does not become ready.
func (w *moveWatch) awaited(view *api.Snapshot, now time.Time) (line string, _ error) {
	if w.began == 0 {
		w.began = view.Nodes[w.node].Meta.Modified
	}
	var tasks []api.TaskEntry
	for _, t := range api.Sorted(view.Tasks) {
		tasks = append(tasks, api.TaskEntry{Task: *t})
	}
	var services []api.ServiceEntry
	for _, svc := range api.Sorted(view.Services) {
		services = append(services, api.ServiceEntry{Service: *svc})
	}
	drain := overview.DrainOf(w.node, w.began, tasks, services)
	if err := drain.Failure(w.clock.Stalled(drain, now)); err != nil {
		return err.Error(), api.Errorf(api.CodeConflict, "%v", err)
	}
	if why := drain.AwaitedMigration(); why != "" {
		return "this node " + why, nil
	}
	if len(drain.Left) == 0 && len(drain.Moves) > 0 {
		return "waiting: " + drain.Moves[0].String(), nil
	}
	return "", nil
}
