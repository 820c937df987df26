package releases

import (
	"cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// A release has the whole stack, and its outcome is only about the services that it answers for. A rollback waits for
// no migration, and errors of clients do not stop it. So it skips a release with a version that has not worked.

func (s stored) isSkipped() bool { return s.Labels[labelSkipped] != "" }

func (s stored) isGood() bool {
	return (&api.Release{Outcome: s.outcome(), Skipped: s.isSkipped()}).IsGood()
}

// doubt says why the release has been skipped since the next one came; "" if it has not.
func (s stored) doubt() string { return s.Labels[labelDoubt] }

// doubted returns the last release as the next one finds it. It is skipped for good if a version has not worked by then.
func (s stored) doubted(v *progress.View) stored {
	switch {
	case s.isGood():
		if why := cmp.Or(s.earlierUpdate(v), s.owedMigration(v)); why != "" {
			return s.with(verdict{outcome: s.outcome(), why: cmp.Or(s.Labels[labelWhy], why), isSkipped: true})
		}
	case s.outcome() == api.ReleaseRunning:
		if why := s.earlierUpdate(v); why != "" {
			return s.labelled(labelDoubt, why)
		}
	}
	return s
}

// earlierUpdate names an update that an earlier release has started, and that has not succeeded. A deploy answers for
// such an update itself.
func (s stored) earlierUpdate(v *progress.View) string {
	if s.isDeploy() {
		return ""
	}
	for _, name := range s.unproven() {
		svc := v.Service(name)
		if svc == nil || svc.Update == nil || svc.Update.Restarts {
			continue
		}
		isUnfinished := svc.Update.State == api.UpdateRunning || svc.Update.State == api.UpdatePaused
		wasUndone := svc.Update.IsRollback() && svc.SpecVersion > s.Meta.Created
		if isUnfinished || wasUndone {
			return name + ": its earlier update had not succeeded, and would go on in a rollback to this release"
		}
	}
	return ""
}

// owedMigration names a migration of the release that has not completed.
func (s stored) owedMigration(v *progress.View) string {
	migrations := make(map[api.ServiceID]*api.Service)
	for id, isMigration := range v.Snap.Migrations() {
		if svc := v.Snap.Services[id]; isMigration && svc.Stack == s.stack() {
			migrations[id] = svc
		}
	}
	for _, svc := range find.ByName(migrations, func(svc *api.Service) string { return svc.Spec.Name }) {
		if svc.SpecVersion > s.Meta.Created {
			continue
		}
		if status := v.Status(svc); svc.Spec.Job != nil || (status.Desired > 0 && status.Completed == 0) {
			return svc.Spec.Name + ": it had not completed, and a rollback to this release would not wait for it"
		}
	}
	return ""
}

// earlierFailure names an earlier release's failed migration or job that the release still has, as after the rollback
// of only one service. A rollback to the release would run it again.
func (s stored) earlierFailure(v *progress.View) string {
	for _, name := range s.unproven() {
		svc := v.Service(name)
		if svc == nil || svc.Spec.Job != nil || !v.Status(svc).GaveUp {
			continue
		}
		if svc.Spec.Mode.Job() || len(v.Snap.Awaiting(svc)) > 0 {
			return name + ": it has failed before, and would run again in a rollback to this release"
		}
	}
	return ""
}
