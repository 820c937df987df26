package backups

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// withPolicy returns oneDatabase with other keys beside the store.
func withPolicy(keys string) string { return strings.Replace(oneDatabase, "every: 1h", keys, 1) }

var keptForAYear = withPolicy("every: 1d, keep: 52w")

const reportsStack = `
services:
  web: {image: reports, volumes: ["orders:/orders:ro"]}
volumes:
  orders: {external: true, name: shop_data, x-orch: {backup: {to: scratch, every: 10s, keep: 10s}}}
`

// withDailyBackups returns a cluster that has kept 100 daily backups, and has a second store.
func withDailyBackups(t *testing.T, file string) *cluster {
	c := newCluster(t, file)
	c.commit(storeRecords.Put(c.snap(), "scratch", &store{Access: api.StoreAccess{Name: "scratch"}}))
	c.backUpEach(day, 100, "shop_data")
	return c
}

// prune deletes the expired backups, and returns how many are left.
func (c *cluster) prune() int {
	c.t.Helper()
	var changes []api.Change
	for _, id := range c.retention().expired() {
		changes = append(changes, backupRecords.Delete(c.snap(), id)...)
	}
	c.must(c.try(changes, nil))
	return len(backupRecords.Encoded(c.snap()))
}

func (c *cluster) keeps(want int) {
	c.t.Helper()
	if got := c.prune(); got != want {
		c.t.Errorf("%d backups are left, want %d", got, want)
	}
}

// asAdmin commits changes that may lose backups.
func (c *cluster) asAdmin(changes []api.Change, err error) error {
	if err == nil {
		err = volume.Check(c.snap(), changes, volume.MayLoseBackups)
	}
	if err == nil {
		c.commit(changes, nil)
	}
	return err
}

// expire does what `orch volume expire shop_data` does.
func (c *cluster) expire(req api.ExpireRequest) (*api.ExpiredBackups, error) {
	req.Volume = "shop_data"
	d, err := newCatalog(c.snap()).planShortening(&req, c.now)
	if err != nil {
		return nil, err
	}
	c.must(c.asAdmin(planEdits(c.snap(), newCatalog(c.snap()).shorten(req.Volume, d), time.Time{})))
	if d.Keep > 0 {
		c.must(c.asAdmin(volume.PlanShorten(c.snap(), req.Volume, d.Keep), nil))
	}
	return &d.Response, nil
}

func TestNoDeployShortensTheLifeOfABackup(t *testing.T) {
	ci := api.Scope{Stacks: []string{"shop"}, Grants: []api.Grant{"store=offsite"}}
	for name, deploy := range map[string]func(*cluster) error{
		"a file without keep": func(c *cluster) error { return c.deploy(withPolicy("every: 1d")) },
		"a deployer":          func(c *cluster) error { return c.editAs(ci, c.stack("shop", withPolicy("every: 10s, keep: 10s"))) },
		"thinning":            func(c *cluster) error { return c.deploy(withPolicy("every: 1d, keep: 52w, thin: {weekly: 1d}")) },
		"no policy in between": func(c *cluster) error {
			c.must(c.deploy(strings.Replace(oneDatabase, "{x-orch: {backup: {to: offsite, every: 1h}}}", "{}", 1)))
			return c.deploy(withPolicy("every: 1d, keep: 2d"))
		},
		"no stack in between": func(c *cluster) error {
			c.must(c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}))
			return c.deploy(withPolicy("every: 1d, keep: 2d"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := withDailyBackups(t, keptForAYear)
			c.must(deploy(c))
			c.backUp("shop_data")
			c.keeps(101)
		})
	}
}

func TestEachBackupHasItsOwnKeep(t *testing.T) {
	c := newCluster(t, withPolicy("every: 1d, keep: 5d"))
	c.backUpEach(day, 5, "shop_data")
	c.must(c.deploy(withPolicy("every: 1d, keep: 30d"))) // extends the five
	c.now = c.now.Add(-time.Minute)
	c.must(c.deploy(withPolicy("every: 1d, keep: 2d")))
	if !c.warned("`orch volume expire shop_data` gives them the new one") {
		t.Errorf("warnings: %q", c.warnings)
	}
	c.now = c.now.Add(time.Minute)
	for range 25 {
		c.backUpEach(day, 1, "shop_data")
		c.prune()
	}
	c.keeps(5 + 3)
	c.backUpEach(day, 6, "shop_data") // the deleted backups have left a gap, which is no outage
	c.keeps(3)
	if got := volume.Read(c.snap()).Get("shop_data").Promises; got != nil {
		t.Errorf("promises without backups: %v", got)
	}
}

func TestBackupWithoutAPolicyStays(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "{x-orch: {backup: {to: offsite, every: 1h}}}", "{}", 1))
	c.backUp("shop_data")
	c.must(c.deploy(withPolicy("every: 1h, keep: 1h")))
	c.backUpEach(time.Hour, 5, "shop_data")
	c.keeps(1 + 2)
}

func TestAVolumeHasOnePolicy(t *testing.T) {
	c := newCluster(t, strings.Replace(withJob, "every: 1h", "every: 1h, keep: 2d", 1))
	c.commit(storeRecords.Put(c.snap(), "scratch", &store{Access: api.StoreAccess{Name: "scratch"}}))
	c.must(c.deploy(keptForAYear)) // the job is left over, with the earlier policy
	c.backUpEach(day, 10, "shop_data")
	c.keeps(10)

	wantRefusal(t, c.edit(c.stack("reports", reportsStack)), "volume shop_data has a backup policy already, from the service shop_db")
	c.must(c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}))
	c.must(c.deploy(strings.Replace(oneDatabase, "{x-orch: {backup: {to: offsite, every: 1h}}}", "{}", 1)))
	ci := api.Scope{Stacks: []string{"reports"}, Grants: []api.Grant{"store=scratch", "volume=shop_data"}}
	wantRefusal(t, c.editAs(ci, c.stack("reports", reportsStack)), "set the backup policy of the volume shop_data")
	c.must(c.edit(c.stack("reports", reportsStack))) // an admin may back up a volume that has no policy
	c.keeps(10)
}

func TestNoCommitUnprotectsABackup(t *testing.T) {
	c := withDailyBackups(t, keptForAYear)
	oldest := newCatalog(c.snap()).backups["shop_data"][0]
	const refusal = "only `orch volume expire shop_data` does that"
	wantRefusal(t, c.try(backupRecords.Delete(c.snap(), oldest.ID), nil), refusal)
	for _, edit := range []func(*api.VolumeBackup){
		func(b *api.VolumeBackup) { b.Keep = day },
		func(b *api.VolumeBackup) { b.Thinned = day },
		func(b *api.VolumeBackup) { b.Discarded = true },
	} {
		next := *oldest
		edit(&next)
		wantRefusal(t, c.try(backupRecords.Put(c.snap(), next.ID, &next)), refusal)
	}
}

func TestAnAdminExpiresBackups(t *testing.T) {
	c := withDailyBackups(t, keptForAYear)
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.backUpEach(day, 20, "shop_data")
	c.must(c.deploy(withPolicy("every: 1d, keep: 5d")))
	res, err := c.expire(api.ExpireRequest{})
	c.must(err)
	if got := fmt.Sprint(res.Deleted, res.Left, len(res.Warnings)); got != "113 7 1" {
		t.Errorf("got %+v", res)
	}
	if len(backupRecords.Encoded(c.snap())) != 120 || !c.offsite().pruneDue(c.snap(), c.offsite().Created) {
		t.Error("the records must stay until a pruning, which must be due")
	}
	c.keeps(7)
	c.backUpEach(day, 10, "shop_data")
	c.keeps(7) // with the last one before the restore
	pinned := newCatalog(c.snap()).backups["shop_data"][0]
	if _, err := c.expire(api.ExpireRequest{Backups: []string{pinned.ID}}); err != nil || !pinned.BeforeRestore {
		t.Errorf("%+v: %v", pinned, err)
	}
	c.keeps(6)
}

func TestThinning(t *testing.T) {
	c := newCluster(t, withPolicy("every: 30m, keep: 21d, thin: {hourly: 3h, daily: 1d, weekly: 4d}"))
	c.now = time.Date(2026, 1, 5, 0, 10, 0, 0, time.UTC) // a Monday
	for range 23 {
		c.backUpEach(30*time.Minute, 48, "shop_data")
		c.prune()
	}
	var got []string
	for _, b := range newCatalog(c.snap()).backups["shop_data"] {
		got = append(got, b.At.Format("02 15:04"))
	}
	want := []string{"12 00:10", "19 00:10", "24 00:10", "25 00:10", "26 00:10"}
	for hour := range 24 {
		if want = append(want, fmt.Sprintf("27 %02d:10", hour)); hour >= 20 {
			want = append(want, fmt.Sprintf("27 %02d:40", hour))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestNumberOfBackupsIsLimited(t *testing.T) {
	c := newCluster(t, oneDatabase)
	wantRefusal(t, c.deploy(withPolicy("every: 5m, keep: 52w")), "the policy would keep 104832 backups, and at most 10000 are possible: add thin:")
	wantRefusal(t, c.deploy(withPolicy(`at: "* * * * *"`)), "would keep 20160 backups")
	c.must(c.deploy(withPolicy("every: 5m, keep: 52w, thin: {hourly: 1d, daily: 7d}")))

	old := *c.snap().ServiceByName("shop_db") // as an earlier version has accepted it
	old.Spec.Backups = []api.BackupPolicy{{Volume: "shop_data", Store: "offsite", Every: 5 * time.Minute, Keep: 364 * day}}
	c.commit([]api.Change{{Service: &old}}, nil)
	if c.must(c.deploy(withPolicy("every: 5m, keep: 52w"))); !c.warned("keeps 104832 backups") {
		t.Errorf("warnings: %q", c.warnings)
	}
}

func TestTimesOfBackups(t *testing.T) {
	for keys, want := range map[string][]string{
		`at: "03:00"`:                          {"Fri 12:00", "Sat 03:00", "Sun 03:00", "Mon 03:00"},
		`at: 3:30, timezone: America/New_York`: {"Fri 12:00", "Sat 08:30", "Sun 08:30", "Mon 08:30"},
		`at: "22:15", every: 8h`:               {"Fri 12:00", "Fri 14:15", "Fri 22:15", "Sat 06:15"},
		`at: "03:00", every: 3d`:               {"Fri 12:00", "Mon 03:00", "Thu 03:00", "Sun 03:00"},
		`at: "0 3 * * 1-5"`:                    {"Fri 12:00", "Mon 03:00", "Tue 03:00", "Wed 03:00"},
	} {
		c := newCluster(t, withPolicy(keys))
		p := newCatalog(c.snap()).policies["shop_data"]
		times, err := timetableOf(&p.BackupPolicy)
		c.must(err)
		var got []string
		var last attempts
		for now := time.Date(2026, 1, 2, 12, 0, 1, 0, time.UTC); len(got) < len(want); now = now.Add(15 * time.Minute) {
			if times.due("", last, now) {
				got, last = append(got, now.Format("Mon 15:04")), last.after(now, nil)
			}
			if now.Sub(last.Succeeded) > volume.Patience(p.Every) {
				t.Fatalf("%s: overdue at %v", keys, now)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

func TestOverduePruningIsBroken(t *testing.T) {
	c := newCluster(t, oneDatabase)
	for age, broken := range map[time.Duration]bool{7 * time.Hour: false, 13 * time.Hour: true} {
		st := c.offsite()
		st.State.Succeeded, st.Prune.Succeeded = c.now, c.now.Add(-age)
		if found := st.problems(c.snap(), c.now); (len(found) > 0) != broken {
			t.Errorf("%v after the last pruning: %+v", age, found)
		}
	}
}

// The state is from before a deploy that has extended its backups.
func TestEarlierStateKeepsALaterExtension(t *testing.T) {
	c := newCluster(t, withPolicy("every: 1h, keep: 3h"))
	c.backUpEach(time.Hour, 3, "shop_data")
	later := restic.Snapshot{ID: "later", Time: c.now, Host: "n1", Tags: backupTags("c", "shop_data")}
	later.Tags.Keep = day
	from := &Fetched{saved: c.now.Add(-time.Minute), snapshots: []restic.Snapshot{later}}
	for _, b := range newCatalog(c.snap()).backups["shop_data"] {
		from.snapshots = append(from.snapshots, restic.Snapshot{ID: b.ID, Time: b.At, Tags: backupTags("c", "shop_data")})
	}
	c.must(c.try(from.Reconcile(t.Context(), Config{RunDir: t.TempDir()}, c.snap())))
	c.now = c.now.Add(time.Hour)
	c.backUpEach(time.Hour, 10, "shop_data")
	c.keeps(3 + 1 + 4)
	if _, err := c.expire(api.ExpireRequest{Imported: true}); err != nil {
		t.Fatal(err)
	}
	c.keeps(4)
}

// Docker's clients drop x-orch.
func TestStackThatReturnsWithoutItsPolicyIsWarned(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.must(c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}))
	if c.must(c.deploy(strings.Replace(oneDatabase, "{x-orch: {backup: {to: offsite, every: 1h}}}", "{}", 1))); !c.warned("volume shop_data is no longer backed up") {
		t.Errorf("warnings: %q", c.warnings)
	}
}

func TestNextBackupStandsForItsDayAfterADeletion(t *testing.T) {
	c := newCluster(t, withPolicy("every: 1h, keep: 30d, thin: {daily: 7d}"))
	c.backUpEach(time.Hour, 3, "shop_data")
	if _, err := c.expire(api.ExpireRequest{Backups: []string{"0300"}}); err != nil {
		t.Fatal(err)
	}
	var got []time.Duration
	for _, b := range newCatalog(c.snap()).backupsFor("shop_data") {
		got = append(got, volume.Read(c.snap()).Get("shop_data").Keep(b))
	}
	if diff := cmp.Diff([]time.Duration{30 * day, 7 * day}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
