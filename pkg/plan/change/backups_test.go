package change

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestChangedBackupPolicy(t *testing.T) {
	snap := state()
	web := snap.Services["web"]
	web.Spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data"}}
	web.Spec.Backups = []api.BackupPolicy{{Volume: "blog_data", Store: "offsite", Every: time.Hour, Keep: 14 * 24 * time.Hour}}
	plan := func(edit Edit) *Plan {
		t.Helper()
		p, err := Make(Input{Snapshot: snap, Now: t0, NewID: ids()}, edit)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	deploy := func(specs ...api.ServiceSpec) *Plan {
		return plan(Deploy{DeployRequest: &api.DeployRequest{Stack: "blog", Services: specs}})
	}

	next := web.Spec
	next.Backups = []api.BackupPolicy{{Volume: "blog_data", Store: "offsite", Every: 15 * time.Minute, Keep: 14 * 24 * time.Hour,
		Dump: &api.Dump{Kind: api.DumpCustom, Command: []string{"dump", "--password=hunter22"}, Load: []string{"load"}}}}
	changed := deploy(next)
	want := []api.FieldChange{
		{Field: "x-orch.backup[blog_data].dump", To: "custom"},
		{Field: "x-orch.backup[blog_data].dump.command", To: api.Hidden},
		{Field: "x-orch.backup[blog_data].dump.load", To: `["load"]`},
		{Field: "x-orch.backup[blog_data].every", From: "1h", To: "15m"},
	}
	if diff := cmp.Diff(want, changed.Describe().Services[0].Fields); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
	if svc := changed.Outcomes[0].Service; svc.Update != nil || changed.Lapses() != nil {
		t.Errorf("a changed policy starts the update %+v, and has the lapses %q", svc.Update, changed.Lapses())
	}

	next.Backups = nil
	const warning = "volume blog_data is no longer backed up: no service has it with x-orch.backup any more. " +
		"Is a compose file missing, or the key? Deploy all files to go on with the backups. Those made so far stay in the store offsite"
	if got := deploy(next).Consequences().Warnings; len(got) == 0 || got[len(got)-1] != warning {
		t.Errorf("without the policy: %q", got)
	}
	other := web.Spec
	other.Name, other.Ports = "blog_other", nil
	if got := deploy(next, other).Lapses(); got != nil {
		t.Errorf("another service takes the policy over: %q", got)
	}
	if got := runSpec(&web.Spec, "id", &api.Run{}).Backups; got != nil {
		t.Errorf("a task of orch run has the policies %v", got)
	}
}
