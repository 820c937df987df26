package backups

import (
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// checkPolicies refuses a new policy that could not be kept, and says what a shorter keep leaves as it is.
func checkPolicies(p *change.Plan) error {
	for _, o := range p.Outcomes {
		for i := range o.Service.Spec.Backups {
			if o.Action == api.ActionRemoved {
				break
			}
			b := &o.Service.Spec.Backups[i]
			if err := checkPolicy(p, o.Service, b); err != nil {
				return api.Errorf(api.CodeOf(err), "volume %s of service %s: %v", b.Volume, o.Service.Spec.Name, err)
			}
		}
	}
	return nil
}

func checkPolicy(p *change.Plan, svc *api.Service, b *api.BackupPolicy) error {
	const thin = "add thin: {hourly: 1d, daily: 7d} to x-orch.backup, or make backups less often"
	old := earlierPolicy(p.Before(), svc, b)
	times, err := timetableOf(b)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%v", err)
	}
	count := volume.Count(b, times.interval())
	if reflect.DeepEqual(old, b) {
		if count > volume.MaxBackups {
			p.Warn("the policy of volume %s keeps %d backups, which slows the managers down: %s", b.Volume, count, thin)
		}
		return nil
	}
	if _, err := findStore(p.After(), b.Store); err != nil {
		return err
	}
	if count > volume.MaxBackups {
		return api.Errorf(api.CodeInvalid, "the policy would keep %d backups, and at most %d are possible: %s", count, volume.MaxBackups, thin)
	}
	all, err := volume.Backups(p.After())
	for _, name := range volume.NamesOf(p.After(), svc, b.Volume) {
		long := func(series []*api.VolumeBackup) bool { return len(series) > volume.MaxBackups }
		switch {
		case old == nil || len(all[name]) == 0:
		case b.Keep < old.Keep:
			p.Warn("the existing backups of volume %[1]s keep their longer keep: `orch volume expire %[1]s` gives them the new one", shell.Word(name))
		case b.Keep > old.Keep && slices.ContainsFunc(volume.Series(all[name], p.Now()), long):
			return api.Errorf(api.CodeInvalid, "a longer keep would extend more than %d existing backups: first add thin to x-orch.backup, and run `orch volume expire %s`", volume.MaxBackups, shell.Word(name))
		}
	}
	return err
}

// earlierPolicy returns the policy that a service had for the same volume, or else another service of its stack. It
// returns nil if there is none.
func earlierPolicy(before *api.Snapshot, svc *api.Service, b *api.BackupPolicy) *api.BackupPolicy {
	services := []*api.Service{before.Services[svc.ID]}
	if services[0] == nil {
		services = api.Sorted(before.Services)
	}
	for _, old := range services {
		if i := slices.IndexFunc(old.Spec.Backups, func(o api.BackupPolicy) bool { return o.Volume == b.Volume }); i >= 0 && old.Stack == svc.Stack {
			return &old.Spec.Backups[i]
		}
	}
	return nil
}
