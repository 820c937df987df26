package converge

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// repaired returns the part of a status that a Repaired goal waits for: that its own services run, in any version.
// An update that is on hold is no failure of the repair, and its rollback may not suit the new data.
func (w *stackWatch) repaired(status *api.StackStatus) *api.StackStatus {
	own := *status
	own.Services = slices.DeleteFunc(slices.Clone(status.Services), func(s api.ServiceStatus) bool {
		return len(w.Services) > 0 && !slices.Contains(w.Services, s.Name)
	})
	for i := range own.Services {
		s := &own.Services[i]
		runs := s.Running >= s.Desired || s.HeldAtOne
		if s.Update.Paused() || s.Update.Running() && runs && s.UpToDate == 0 && api.ReasonOf(s.Reason) == api.ReasonWaiting {
			s.Update, s.Converged = nil, runs
		}
		if w.last == nil && s.Failures > 0 {
			w.stale = append(w.stale, s.Reason)
		}
		if slices.Contains(w.stale, s.Reason) && !s.GaveUp && w.now().Sub(w.start) <= repairPatience {
			s.Reason = ""
		}
	}
	return &own
}

// withoutHeldUpdates returns the status without the updates that are on hold, and that the command has left alone. Such
// a service has reached the goal once its tasks are steady.
func (w *stackWatch) withoutHeldUpdates(status *api.StackStatus) *api.StackStatus {
	if len(w.Beside) == 0 {
		return status
	}
	own := *status
	own.Services = slices.Clone(status.Services)
	for i := range own.Services {
		if s := &own.Services[i]; w.Beside[s.Name] && s.Steady != nil {
			s.Update, s.Converged, s.BlockedBy = nil, *s.Steady, nil
			s.UpToDate = s.Running // in any version
		}
	}
	return &own
}
