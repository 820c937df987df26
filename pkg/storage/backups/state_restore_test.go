package backups

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// stateOfEpoch returns a state of the cluster "c" that was saved some hours after noon.
func stateOfEpoch(id string, epoch uint64, hours time.Duration) restic.Snapshot {
	return restic.Snapshot{ID: id, Time: noon.Add(hours * time.Hour), Host: "n1", Tags: restic.Tags{State: true, Cluster: "c", Epoch: epoch}}
}

func TestStatesOfTwoClustersWithOneID(t *testing.T) {
	second, third := uint64(noon.Unix()), uint64(noon.Add(5*time.Hour).Unix())
	inTurn := []restic.Snapshot{stateOfEpoch("lost", 0, -1), stateOfEpoch("restored", second, 1)}
	beside := []restic.Snapshot{stateOfEpoch("early", 0, -1), stateOfEpoch("original", 0, 2), stateOfEpoch("copy", second, 3)}
	both := fmt.Sprintf("--epoch NUMBER: 0 (last saved by n1 at 2026-01-02T14:00:00Z), %d (last saved by n1 at 2026-01-02T15:00:00Z)", second)
	for _, tt := range []struct {
		found    []restic.Snapshot
		req      api.RestoreFromStoreRequest
		id, says string
	}{
		{inTurn, api.RestoreFromStoreRequest{}, "restored", "restore again with --epoch NUMBER: 0 ("},
		{beside, api.RestoreFromStoreRequest{}, "", both},
		{beside, api.RestoreFromStoreRequest{Epoch: new(uint64(0))}, "original", ""},
		{beside, api.RestoreFromStoreRequest{Epoch: &second}, "copy", ""},
		{beside, api.RestoreFromStoreRequest{Epoch: &third}, "", "no such state of epoch"},
		{beside, api.RestoreFromStoreRequest{At: noon}, "early", ""},
		{append(beside[:3:3], stateOfEpoch("successor", third, 6)), api.RestoreFromStoreRequest{}, "successor", "its last epoch"},
	} {
		got, says, err := chooseState(tt.found, &tt.req)
		if err != nil {
			says = err.Error()
		}
		if got.ID != tt.id || !strings.Contains(says, tt.says) || (says == "") != (tt.says == "") {
			t.Errorf("got %q and %q, want %q and %q", got.ID, says, tt.id, tt.says)
		}
	}
}

func TestStateFromAFileAgreesWithItsStore(t *testing.T) {
	later := func(id, cluster string) restic.Snapshot {
		return restic.Snapshot{ID: id, Time: noon, Host: "n1", Tags: backupTags(cluster, "shop_data")}
	}
	found := []restic.Snapshot{{ID: "kept"}, later("newer", "c"), later("foreign", "staging")}
	for _, tt := range []struct {
		found []restic.Snapshot // nil: the store cannot be opened
		want  []string
		says  string
	}{
		{found, []string{"kept", "newer"}, "`orch volume restore` takes the newest"},
		{append(found[:3:3], stateOfEpoch("copy", uint64(noon.Unix()), 1), stateOfEpoch("original", 0, 2)), []string{"kept"}, "They stay unlisted"},
		{nil, []string{"expired", "kept"}, "store offsite cannot be read"},
	} {
		c := newCluster(t, oneDatabase)
		c.record("expired", 20*day, nil)
		c.record("kept", day, nil)
		f := FromFile(c.now)
		changes, err := f.Reconcile(t.Context(), Config{RunDir: t.TempDir()}, c.snap())
		if tt.found != nil {
			f = FromFile(c.now)
			changes, err = f.planListing(c.snap(), c.offsite(), listing{snapshots: tt.found})
		}
		snap := c.snap().With(checked(changes, err)(t))
		if diff := cmp.Diff(tt.want, api.SortedKeys(checked(backupRecords.All(snap))(t))); diff != "" || len(f.warnings) != 1 || !strings.Contains(f.warnings[0], tt.says) {
			t.Errorf("warnings %q, backups (-want +got):\n%s", f.warnings, diff)
		}
	}
}

func TestRestoredClusterNamesOnlyAwaitedVolumes(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.record("kept", day, nil)
	awaited := func() []string {
		return checked(FromFile(c.now).Summary(c.snap(), func(*api.Node) bool { return true }))(t).Volumes
	}
	if diff := cmp.Diff([]string{"shop_data"}, awaited()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if err := c.deploy("services: {db: {image: db}}"); err != nil {
		t.Fatal(err)
	}
	if got := awaited(); len(got) > 0 {
		t.Errorf("no service has the volumes %q", got)
	}
}

func TestRestoredClusterNamesNoCache(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data", "cache:/cache"]}
volumes:
  data: {}
  cache: {x-orch: {cache: true}}
`)
	left := checked(FromFile(c.now).Summary(c.snap(), func(*api.Node) bool { return true }))(t)
	if diff := cmp.Diff([]string{"shop_data"}, left.Unsaved); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
