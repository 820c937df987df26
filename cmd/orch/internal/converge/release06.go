package converge

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// This file serves a leader of release 0.6.0, which sends no outcome. The release after 0.7 deletes it.

type judge06 struct{ watch06 *progress.Watch06 }

// addOutcome completes a status as a newer leader would have sent it.
func (w *stackWatch) addOutcome(status *api.StackStatus) {
	if w.watch06 == nil {
		w.watch06 = &progress.Watch06{Change: progress.Change{Goal: w.Goal.Goal, Stack: w.Stack, At: w.now()}}
	}
	report := w.watch06.Of(status, w.now())
	status.Outcome = &report.Outcome
	status.Services = report.Services
}
