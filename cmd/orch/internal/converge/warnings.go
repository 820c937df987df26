package converge

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// newWarnings returns the warnings of a status that it has not returned before.
func (w *stackWatch) newWarnings(status *api.StackStatus) (warnings []string) {
	if w.warned == nil {
		w.warned = make(map[string]bool)
	}
	warn := func(subject, text string) {
		if !w.warned[subject] {
			w.warned[subject] = true
			warnings = append(warnings, text)
		}
	}
	for _, s := range status.Services {
		if w.hasVerdict(s) {
			text := fmt.Sprintf("service %[1]s: %[2]s; `orch service rollback %[1]s` returns to the old version", shell.Word(s.Name), s.Update.Verdict.Why)
			warn(text, text)
		}
	}
	for _, node := range api.SortedKeys(status.NetworkErrors) {
		warn(node, "node "+node+" cannot apply its network plan, and starts no task ("+indented(status.NetworkErrors[node])+"): `orch doctor` says what to do")
	}
	for _, node := range status.Unawaited {
		warn(node, "node "+node+" does not confirm changes; if it still runs, it may send clients to tasks that have stopped: `orch doctor` says what to do")
	}
	for _, text := range status.Outcome.Warnings {
		warn(text, text)
	}
	return warnings
}

// hasVerdict reports whether the goal's update of a service serves clients worse, and goes on. If that has paused the
// update, the command's error has the same words.
func (g Goal) hasVerdict(s api.ServiceStatus) bool {
	u := s.Update
	if u == nil || u.Verdict == nil || u.Paused() {
		return false
	}
	return u.Running() || (g.hasChanged(s.Name) && s.SpecVersion >= g.Index)
}
