package change

import (
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func backupPolicies(old, next *api.ServiceSpec) bool {
	return !reflect.DeepEqual(old.Backups, next.Backups)
}

// setBackupPolicies makes the changed policies of services the policies of their volumes.
func (p *Plan) setBackupPolicies() error {
	changed := slices.DeleteFunc(p.ChangedIn(backupPolicies), func(svc *api.Service) bool { return len(svc.Spec.Backups) == 0 })
	if len(changed) == 0 {
		return nil
	}
	changes, err := volume.PlanPolicies(p.in.Snapshot, p.after, changed)
	p.Add(changes...)
	return err
}

// backupFields returns a policy by the keys of a compose file.
func backupFields(p *api.BackupPolicy) fields {
	at := "x-orch.backup[" + p.Volume + "]."
	out := fields{at + "to": p.Store, at + "every": api.FormatPeriod(p.Every), at + "keep": api.FormatPeriod(p.Keep)}
	if p.Verify != 0 {
		out[at+"verify"] = api.FormatPeriod(p.Verify)
	}
	if p.At != "" {
		out[at+"at"] = strings.TrimSpace(p.At + " " + p.Timezone)
	}
	for _, step := range p.Thin.Steps() {
		out[at+"thin."+step.Name] = api.FormatPeriod(step.After)
	}
	if d := p.Dump; d != nil {
		out[at+"dump"] = string(d.Kind)
		out.add(at+"dump.command", reflect.ValueOf(d.Command))
		out.add(at+"dump.load", reflect.ValueOf(d.Load))
	}
	return out
}
