package api

import (
	"slices"
	"strings"
)

// Awaiting returns the names of the services that wait for svc to complete, sorted. Such a service is
// typically a migration.
func (s *Snapshot) Awaiting(svc *Service) []string {
	var names []string
	for _, other := range s.Services {
		if slices.Contains(other.Spec.DependsOn, Dependency{svc.Spec.Name, DependencyCompleted}) && other.Spec.Task.Attended == nil {
			names = append(names, other.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}

// IsDone reports whether the present version of a service has completed in a slot before; see Service.Done.
func (s *Service) IsDone(slot SlotKey) bool { return slices.Contains(s.Done, slot) }

// Passes reports whether the service's present change ignores a dependency, as --no-deps asks. No change passes a
// migration or a step of pre_start, which have the condition DependencyCompleted.
func (s *Service) Passes(d Dependency) bool { return s.NoDeps && d.Condition != DependencyCompleted }

// StartsOnce reports whether a service waits for its dependencies only after a change of its spec. A job with
// triggers, an address hook and a task of `orch run` start for other reasons.
func (s *Service) StartsOnce() bool {
	return s.Spec.Job == nil && s.Spec.OnAddressChange == nil && s.Spec.Task.Attended == nil
}

// CameWithUndone reports whether the service's spec came with, or before, the change that a rollback of dep has undone.
// The service may then need the version of dep that is gone.
func (s *Service) CameWithUndone(dep *Service) bool {
	return dep.Update.IsRollback() && dep.Update.Undoes >= s.SpecVersion && s.StartsOnce() && !s.NoDeps
}

// IsOrphanedBy is CameWithUndone for a new service or a job. These have no update that could be paused, so they wait.
// A user's later change of the service, such as scaling it up from 0, ends that wait.
func (s *Service) IsOrphanedBy(dep *Service) bool {
	if s.Update != nil || !s.CameWithUndone(dep) {
		return false
	}
	// The time alone would mislead after the clock was set back, and the index also grows by the leader's own changes.
	wasChangedSince := s.UpdatedAt.After(dep.Update.StartedAt) && s.Meta.Modified > dep.SpecVersion
	return !wasChangedSince
}

// InsteadOfRollback is the end of the message that svc cannot be rolled back. It tells the user of a job
// what to do, and is empty for other services.
func (s *Snapshot) InsteadOfRollback(svc *Service) string {
	if !svc.Spec.Mode.Job() {
		return ""
	}
	advice := ": the work of a job cannot be undone. To run an earlier version of the job, deploy its file"
	if names := s.Awaiting(svc); len(names) > 0 {
		advice += "; to end an update that waits for the job, roll back " + strings.Join(names, ", ")
	}
	return advice
}

// OnHold returns a copy of the service with the constraints for tasks of its old version, which go on
// while an update is on hold. A global service has only the slots that its new constraints allow.
func (s *Service) OnHold() *Service {
	old := *s
	if before := s.Before(); before != nil && !s.Spec.Mode.Global() {
		old.Spec.Placement.Constraints = before.Placement.Constraints
	}
	return &old
}
