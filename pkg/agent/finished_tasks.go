package agent

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
)

// isOutcome reports whether a task has ended by itself and is the last of its slot, as a finished job is.
// Users then ask for its files and its whole log.
func isOutcome(view *api.Snapshot, t *api.Task, ofService []*api.Task) bool {
	state := t.Status.State
	if state != api.TaskComplete && state != api.TaskFailed || t.Spec.Attended != nil || view.Services[t.ServiceID] == nil {
		return false
	}
	for _, other := range ofService {
		if other.SlotKey() == t.SlotKey() && other.CompareAge(t) > 0 {
			return false
		}
	}
	return true
}

// clear removes an ended task from the node, and reports that. The container of an outcome stays for a
// while, and so does the runner.
func (r *taskRunner) clear(ctx context.Context) (finished bool, err error) {
	want, _ := r.desired.Get()
	if finished, err = r.remove(ctx, want.keep); err != nil {
		return false, err
	}
	if finished || !r.status.Removed {
		r.status.Removed, r.status.Kept = true, !finished
		r.agent.reports.status(r.id, r.status)
	}
	return finished, nil
}
