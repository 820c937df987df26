package backups

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Existing stores depend on these values.
func TestDerivedKeysStay(t *testing.T) {
	password, _ := nodesPassword("key")
	key, _ := stateKey("key")
	if diff := cmp.Diff([]string{"8ff5f409f8b505ea1371d3ed8ee668cacbf2c18df0a84ac7fc3bf7febc105e20", "orchkey1-lhu4hb2e64mwadc532nzkifjuaisfmhncclvmdacdn22iyacr4oa"}, []string{password, key.Text()}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWhichChangesAreSavedSoon(t *testing.T) {
	c := newCluster(t, oneDatabase)
	changeStore := func(edit func(*store)) func() {
		return func() { st := c.offsite(); edit(st); c.commit(storeRecords.Put(c.snap(), "offsite", st)) }
	}
	for _, tt := range []struct {
		name   string
		change func()
		want   bool
	}{
		{"a saved state", changeStore(func(st *store) { st.State.Succeeded = c.now }), false},
		{"a node's report", func() { c.list("n2", "unrelated") }, false},
		{"a backup", func() { c.backUp("shop_data") }, true},
		{"a service", func() { c.scale("shop_db", 0) }, true},
		{"a label", func() { c.changeNode("n2", func(n *api.Node) { n.Labels = map[string]string{"a": "b"} }) }, true},
		{"a store's address", changeStore(func(st *store) { st.Access.Repository = "/new" }), true},
	} {
		before := essenceOf(c.snap())
		tt.change()
		if got := essenceOf(c.snap()) != before; got != tt.want {
			t.Errorf("%s: changed %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestStoreProblems(t *testing.T) {
	c := newCluster(t, oneDatabase)
	good := attempts{Succeeded: c.now}
	failed := good.after(c.now, errors.New("disk full"))
	for _, tt := range []struct {
		store store
		want  string
	}{
		{store{Created: c.now}, ""},
		{store{State: good, Prune: failed}, ""},
		{store{State: failed}, "the cluster's state cannot be backed up: disk full"},
		{store{State: attempts{Succeeded: c.now.Add(-2 * day)}}, "the cluster's state has not been backed up since 2025-12-31 03:00:00 UTC"},
		{store{Borrowed: true}, ""},
		{store{Borrowed: true, Access: api.StoreAccess{Name: "offsite"}, State: failed}, "the cluster's state cannot be backed up: disk full"},
		{store{State: good, Prune: attempts{Failures: lastingFailures, Error: "locked"}}, "expired backups cannot be deleted: locked"},
	} {
		got := ""
		for _, p := range tt.store.problems(c.snap(), c.now) {
			got += p.Why
		}
		if got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.store, got, tt.want)
		}
	}
}

func TestWhichStateIsRestored(t *testing.T) {
	saved := func(id, cluster string, age time.Duration) restic.Snapshot {
		return restic.Snapshot{ID: id, Time: noon.Add(-age), Host: "n1", Tags: restic.Tags{State: true, Cluster: cluster}}
	}
	one := []restic.Snapshot{saved("first", "aaa", day), saved("second", "aaa", time.Hour), {ID: "volume", Time: noon, Tags: backupTags("bbb", "data")}}
	two := append([]restic.Snapshot{saved("other", "bbb", 2*day)}, one...)
	for _, tt := range []struct {
		found   []restic.Snapshot
		cluster string
		at      time.Time
		want    string // the ID, or a part of the error
	}{
		{one, "", time.Time{}, "second"},
		{one, "", noon.Add(-2 * time.Hour), "first"},
		{one, "", noon.Add(-2 * day), "the oldest is from 2026-01-01T12:00:00Z"},
		{one[2:], "", time.Time{}, "has no state of a cluster"},
		{one, "b", time.Time{}, "--cluster ID: aaa"},
		{two, "", time.Time{}, "--cluster ID: aaa (last saved by n1 at 2026-01-02T11:00:00Z), bbb"},
		{two, "b", time.Time{}, "other"},
	} {
		got, _, err := chooseState(tt.found, &api.RestoreFromStoreRequest{Cluster: tt.cluster, At: tt.at})
		if got.ID != tt.want && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("cluster %q at %v: got %q, %v; want %q", tt.cluster, tt.at, got.ID, err, tt.want)
		}
	}
}

func TestRestoredStateAdoptsItsStore(t *testing.T) {
	c := newCluster(t, shop)
	c.record("deleted since", day, func(b *api.VolumeBackup) { b.Volume = "shop_files" })
	c.record("kept", day, nil)
	c.record("of a node", day, func(b *api.VolumeBackup) { b.Slot = 0 })
	f := &Fetched{location: api.StoreLocation{Repository: "/moved"}, saved: c.now, snapshots: []restic.Snapshot{
		{ID: "kept"}, {ID: "of a node"}, {ID: "later", Time: c.now, Tags: backupTags("c", "shop_data")},
	}}
	c.commit(f.PlanAdopt(c.snap()))
	c.commit(f.Reconcile(t.Context(), Config{RunDir: t.TempDir()}, c.snap()))
	got, err := f.Summary(c.snap(), func(n *api.Node) bool { return n.ID == "n1" })
	if err != nil {
		t.Fatal(err)
	}
	want := &api.RestoredCluster{
		Saved: c.now, Lost: []api.LostNode{{Hostname: "n1"}}, Volumes: []string{"shop_data"}, Unsaved: []string{"shop_files"}, Images: map[string][]string{},
		Warnings: []string{
			"store offsite has lost 1 backup of shop_files (the newest from 2026-01-01 03:00:00 UTC), which the saved state lists and which had not expired. " +
				"Unless an admin has deleted them, find out who else has the store's login",
			"store offsite has backups that the saved state did not list (1, the newest from 2026-01-02T03:00:00Z). " +
				"`orch volume restore` takes the newest; with `--at 2026-01-02T03:00:00Z` it takes the data of the state's time",
			"each node has its own volume shop_data, which starts empty on a new machine: " +
				"`orch volume restore shop_data --node NODE --at 2026-01-02T03:00:00Z` brings back the data of that host name",
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestStoreInUseIsNotRemoved(t *testing.T) {
	c := newCluster(t, oneDatabase)
	_, err := planStoreRemoval(c.snap(), "offsite", false)
	wantRefusal(t, err, "service shop_db backs up volume shop_data to store offsite")
	if _, err := planStoreRemoval(c.snap(), "offsite", true); err != nil {
		t.Errorf("a store whose repository is gone: %v", err)
	}
	c.backUp("shop_data")
	c.until(api.TransferCopying, request(api.TransferRestore, ""))
	wantRefusal(t, c.asAdmin(planStoreRemoval(c.snap(), "offsite", true)), "the restore of shop_data on n1 has not ended, and it reads the backup")
}

func TestBackupFromTheFutureHidesNoNewerOne(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.record("dated by a wrong clock", -day, nil)
	f := &Fetched{saved: c.now}
	c.commit(f.planListing(c.snap(), c.offsite(), listing{snapshots: []restic.Snapshot{
		{ID: "dated by a wrong clock"}, {ID: "later", Time: c.now.Add(time.Hour), Tags: backupTags("c", "shop_data")},
	}}))
	if diff := cmp.Diff([]string{"dated by a wrong clock", "later"}, api.SortedKeys(backupRecords.Encoded(c.snap()))); diff != "" {
		t.Errorf("the backups (-want +got):\n%s", diff)
	}
}
