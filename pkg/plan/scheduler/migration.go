package scheduler

import "github.com/orch-dev/orch/pkg/api"

// AwaitedMigration returns the running migration of an earlier change that the present change of a service waits for,
// or nil.
func (s *Scheduler) AwaitedMigration(snap *api.Snapshot, svc *api.Service) *api.Task {
	return s.follow(snap).earlierMigration(svc)
}

// earlierMigration is AwaitedMigration. The whole stack waits: a migration may have a new name, and may use a database
// without depends_on.
func (x *index) earlierMigration(svc *api.Service) *api.Task {
	for _, m := range api.Sorted(x.migrations) {
		switch {
		case m.ServiceID == svc.ID:
			changesMode := (m.Slot == 0) != svc.Spec.Mode.Global()
			if m.SpecVersion < svc.SpecVersion || changesMode {
				return m
			}
		case m.Stack == "", m.Stack != svc.Stack, m.SpecVersion >= svc.SpecVersion:
		case bringsNewVersion(svc), x.snap.Migrations()[svc.ID]:
			return m
		}
	}
	return nil
}

// bringsNewVersion reports whether a service has an unfinished update that is neither a rollback nor a restart.
func bringsNewVersion(svc *api.Service) bool {
	u := svc.Update
	isUnfinished := u.Running() || u.Paused()
	return isUnfinished && !u.IsRollback() && !u.Restarts
}

// rivalOf returns the running migration that a pending task would repeat, or nil. Such a task waits even if its
// service has begun.
func (x *index) rivalOf(t *api.Task) *api.Task {
	for _, m := range api.Sorted(x.migrations) {
		if m.ServiceID == t.ServiceID && m.SlotKey() == t.SlotKey() {
			return m
		}
	}
	if !t.Migration {
		return nil
	}
	return x.earlierMigration(x.snap.Services[t.ServiceID])
}
