package converge

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
)

// verdictWarnings returns the verdicts on the goal's updates that it has not returned before. It skips a verdict that
// has paused its update, because the command's error has the same words.
func (w *stackWatch) verdictWarnings(status *api.StackStatus) (warnings []string) {
	for _, s := range status.Services {
		u := s.Update
		if u == nil || u.Verdict == nil || u.Paused() || !u.Running() && !w.Updated[s.Name] || w.warned[s.Name] == *u.Verdict {
			continue
		}
		if w.warned == nil {
			w.warned = make(map[string]api.Verdict)
		}
		w.warned[s.Name] = *u.Verdict
		warnings = append(warnings, fmt.Sprintf("service %[1]s: %[2]s; `orch service rollback %[1]s` returns to the old version", s.Name, u.Verdict.Why))
	}
	return warnings
}
