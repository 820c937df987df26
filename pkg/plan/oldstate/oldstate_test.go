package oldstate

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/tests/released"
)

// now is after all states.
var now = time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)

func migrated(snap *api.Snapshot) *api.Snapshot { return store.After(snap, Plan(snap, now)) }

// Each state gets today's shape in one step. That step replaces no task, and keeps the way back.
func TestReleasedStates(t *testing.T) {
	for _, name := range released.States(t) {
		t.Run(name, func(t *testing.T) {
			before := released.Objects(t, name)
			changes, after := Plan(before, now), migrated(before)
			for _, c := range changes {
				if c.Service != nil || c.Task != nil || c.Delete {
					t.Errorf("the migration changes %s", c.Ref())
				}
			}
			if format := api.FormatOf(changes); format != api.UsualFormat {
				t.Errorf("the migration has format %d", format)
			}
			if again := Plan(after, now); len(again) > 0 || !after.Cluster.VolumesRecorded {
				t.Errorf("the migration has not ended: %d changes are left", len(again))
			}
			if account := certs.Account(after); account != nil && account.Of == "" {
				t.Error("the ACME account belongs to no CA")
			}
		})
	}
}

// The leader may lose its term after any change.
func TestInterruptedMigration(t *testing.T) {
	asStored := cmp.Options{
		cmpopts.IgnoreTypes(api.Meta{}), cmpopts.IgnoreFields(api.Snapshot{}, "Index"), cmpopts.IgnoreUnexported(api.Snapshot{}),
		cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty(),
	}
	for _, name := range released.States(t) {
		before := released.Objects(t, name)
		changes := Plan(before, now)
		for n := range changes {
			if diff := cmp.Diff(migrated(before), migrated(store.After(before, changes[:n])), asStored); diff != "" {
				t.Errorf("%s, after %d changes (-whole +resumed):\n%s", name, n, diff)
			}
		}
	}
}

// The migration keeps every copy where it was, and lets no backup expire that the release would have kept.
func TestStatesWithoutRecordsOfVolumes(t *testing.T) {
	for _, name := range []string{released.Version01, released.Version02, released.Version03} {
		before := released.Objects(t, name)
		after := migrated(before)
		want := before.Cluster.Volumes
		if want == nil { // version 0.1 has only the tasks
			want = volume.Copies(before)
		}
		if diff := cmp.Diff(want, volume.Copies(after)); diff != "" || len(want) == 0 {
			t.Errorf("%s: copies (-released +migrated):\n%s", name, diff)
		}
		all, err := volume.Backups(after)
		if err != nil {
			t.Fatal(err)
		}
		for of, backups := range all {
			v := volume.Read(after).Get(of)
			for _, b := range backups {
				if v.Keep(b) < v.Policy.Keep {
					t.Errorf("%s: backup %s is kept for %v", name, b.ID, v.Keep(b))
				}
			}
		}
	}
}

// The state of 0.3 is in a rotation of the CA, which must still replace the account.
func TestAccountBelongsToTheFormerAuthority(t *testing.T) {
	for name, isRotating := range map[string]bool{released.Version02: false, released.Version03: true} {
		snap := released.Objects(t, name)
		snap = migrated(snap.With([]api.Change{certs.WriteAccount(snap, &api.ACMEAccount{Key: []byte("key")}, now)}))
		if got := certs.MustReplace(snap, certs.Account(snap)); got != isRotating {
			t.Errorf("%s: the account must be replaced: %t", name, got)
		}
	}
}

func TestRoundOf05MayHaveAffectedAnyService(t *testing.T) {
	snap := released.Objects(t, released.Version05+"-reboot")
	snap = migrated(snap.With([]api.Change{{Service: &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web"}}}}))
	var round reboot.Round
	if err := json.Unmarshal(snap.Records["reboot round/cluster"].Value, &round); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(round.Affected, []api.ServiceID{"web"}) || round.Turn.Node == "" {
		t.Errorf("the round is %+v", round)
	}
}

func TestMemoryOfTargets(t *testing.T) {
	job := &api.Service{ID: "job", SpecVersion: 7, UpdatedAt: now, Spec: api.ServiceSpec{Name: "job", Job: &api.JobSpec{}}}
	snap := &api.Snapshot{Cluster: &api.Cluster{}, Services: map[api.ServiceID]*api.Service{job.ID: job}}
	put, err := news.ToldRecords.Put(snap, "team", &news.Told{
		Problems: map[string]news.Reported{
			"node/a": {Faults: []string{"node"}}, "node/b": {Faults: []string{"node", "code node-down"}}, "node/mended": {Relapses: 1},
		},
		Deploys: map[api.ServiceID]news.Deploy{job.ID: {Changed: now.UnixNano()}},
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := news.ToldRecords.Get(migrated(snap.With(put)), "team")
	want := &news.Told{
		Problems: map[string]news.Reported{"node/b": {Faults: []string{"code node-down"}}, "node/mended": {Relapses: 1}},
		Deploys:  map[api.ServiceID]news.Deploy{job.ID: {Version: 7}},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
