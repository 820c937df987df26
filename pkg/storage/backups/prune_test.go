package backups

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

const day = 24 * time.Hour

func backupTags(cluster, volume string) restic.Tags {
	return restic.Tags{Orch: true, Cluster: cluster, Volume: volume, Slot: 1}
}

func (c *cluster) offsite() *store {
	c.t.Helper()
	st, err := findStore(c.snap(), "offsite")
	if err != nil {
		c.t.Fatal(err)
	}
	return st
}

// record stores a backup of shop_data with an age, after edit has changed it.
func (c *cluster) record(id string, age time.Duration, edit func(*api.VolumeBackup)) *api.VolumeBackup {
	c.t.Helper()
	b := &api.VolumeBackup{ID: id, Volume: "shop_data", Store: "offsite", Node: "n1", Slot: 1, At: c.now.Add(-age)}
	if edit != nil {
		edit(b)
	}
	c.commit(backupRecords.Put(c.snap(), id, b))
	return b
}

func (c *cluster) retention() *retention {
	c.t.Helper()
	r, err := newRetention(c.snap(), c.offsite(), c.now)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

// Keep is 14 days, and the newest backup of slot 1 is 50 days old.
func TestWhichRecordsExpire(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "1h", "14d", 1))
	global := func(node string) func(*api.VolumeBackup) {
		return func(b *api.VolumeBackup) { b.Slot, b.Node = 0, node }
	}
	c.record("newest", 50*day, nil)
	c.record("at the limit", 64*day, nil)
	c.record("old", 65*day, nil)
	c.record("old, from before a move", 66*day, func(b *api.VolumeBackup) { b.Node = "n2" })
	c.record("from the future", -365*day, nil)
	c.record("imported and old", 90*day, func(b *api.VolumeBackup) { b.Imported = true })
	c.record("imported and new", 0, func(b *api.VolumeBackup) { b.Imported = true })
	c.record("new in another store", 0, func(b *api.VolumeBackup) { b.Store = "other" })
	c.record("old in another store", 90*day, func(b *api.VolumeBackup) { b.Store = "other" })
	c.record("newest of slot 2", 90*day, func(b *api.VolumeBackup) { b.Slot = 2 })
	c.record("newest of n1", 0, global("n1"))
	c.record("old of n1", 20*day, global("n1"))
	c.record("newest of n2", 20*day, global("n2"))
	c.record("new without a policy", 0, func(b *api.VolumeBackup) { b.Volume = "loose" })
	c.record("old without a policy", 90*day, func(b *api.VolumeBackup) { b.Volume = "loose" })
	for id, phase := range map[string]api.TransferPhase{"being restored": api.TransferCopying, "restored": api.TransferDone} {
		c.commit(transferRecords.Put(c.snap(), id, &api.Transfer{Phase: phase, Volumes: []api.TransferVolume{{Backup: c.record(id, 80*day, nil)}}}))
	}
	want := []string{"restored", "old, from before a move", "old", "old of n1"}
	if diff := cmp.Diff(want, c.retention().expired()); diff != "" {
		t.Errorf("expired (-want +got):\n%s", diff)
	}
}

// A recovered state may lack the record of the last backup before a long outage.
func TestOutageDoesNotAgeASnapshotWithoutARecord(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.record("after the outage", 0, nil)
	before := restic.Snapshot{ID: "before", Time: c.now.Add(-30 * day), Host: "n1", Tags: backupTags("c", "shop_data")}
	if forgotten := c.retention().garbage([]restic.Snapshot{before}); len(forgotten) > 0 {
		t.Errorf("forgotten: %v", forgotten)
	}
}

// A recovered state may lack the backups around a restore.
func TestLastSnapshotOfEarlierDataStaysWithoutARecord(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.record("oldest", 24*day, nil)
	c.record("newest", 10*day, func(b *api.VolumeBackup) { b.Cluster = "c" }) // without an outage
	of := func(id string, age time.Duration, origin uint64) restic.Snapshot {
		tags := backupTags("c", "shop_data")
		tags.Generation = api.Generation{Number: origin, Origin: origin}
		return restic.Snapshot{ID: id, Time: c.now.Add(-age), Host: "n1", Tags: tags}
	}
	found := []restic.Snapshot{of("earlier", 28*day, 1), of("before the restore", 27*day, 1), of("after it", 26*day, 2), of("newest", 10*day, 2)}
	if diff := cmp.Diff([]string{"earlier", "after it"}, c.retention().garbage(found)); diff != "" {
		t.Errorf("forgotten (-want +got):\n%s", diff)
	}
}

func TestWhichSnapshotsAreForgotten(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.record("oldest", 24*day, nil)
	c.record("newest", 10*day, func(b *api.VolumeBackup) { b.Cluster = "c" }) // without an outage
	c.record("imported", 90*day, func(b *api.VolumeBackup) { b.Imported = true })
	removed := &api.VolumeBackup{Volume: "removed", Store: "offsite", At: c.now.Add(-2 * day)}
	c.commit(planDiscard(c.snap(), []*api.VolumeBackup{removed}, c.now.Add(-day)))
	var found []restic.Snapshot
	add := func(id string, age time.Duration, tags restic.Tags) {
		found = append(found, restic.Snapshot{ID: id, Time: c.now.Add(-age), Host: "n1", Tags: tags})
	}
	add("imported", 90*day, backupTags("c", "shop_data"))
	add("a user's own", 90*day, restic.Tags{})
	add("another cluster's", 90*day, backupTags("other", "shop_data"))
	add("another cluster's draft", 90*day, restic.Tags{Draft: true, Cluster: "other"})
	add("of a volume without records", 90*day, backupTags("c", "loose"))
	longer := backupTags("c", "shop_data")
	longer.Keep = 30 * day
	add("within its own, longer keep", 39*day, longer)
	add("expired", 25*day, backupTags("c", "shop_data"))
	add("within keep", 23*day, backupTags("c", "shop_data"))
	add("newest", 10*day, backupTags("c", "shop_data"))
	add("deleted on purpose", 2*day, backupTags("c", "removed"))
	add("another cluster's of that name", 2*day, backupTags("other", "removed"))
	add("newer than the records", day, backupTags("c", "shop_data"))
	add("made after the deletion", 0, backupTags("c", "removed"))
	add("draft", 0, restic.Tags{Draft: true, Cluster: "c", Volume: "shop_data", Slot: 1})
	if diff := cmp.Diff([]string{"expired", "deleted on purpose", "draft"}, c.retention().garbage(found)); diff != "" {
		t.Errorf("forgotten (-want +got):\n%s", diff)
	}

	var imported []string
	unknown, err := unknownBackups(c.snap(), c.now, c.offsite(), found)
	for _, b := range unknown {
		imported = append(imported, b.ID)
	}
	want := []string{"another cluster's", "of a volume without records", "another cluster's of that name", "newer than the records", "made after the deletion"}
	if diff := cmp.Diff(want, imported); diff != "" || err != nil {
		t.Errorf("imported (-want +got):\n%s%v", diff, err)
	}
}

// savedInTurn has the states that a leader saves, and the snapshots of their store.
type savedInTurn struct {
	savedStates
	found []restic.Snapshot
	last  time.Time
}

func (s *savedInTurn) write(id string, age time.Duration, tags restic.Tags) {
	s.found = append(s.found, restic.Snapshot{ID: id, Time: noon.Add(-age), Tags: tags})
}

func (s *savedInTurn) saveUnrecorded(id string, age time.Duration) {
	s.write(id, age, restic.Tags{State: true, Cluster: "c"})
	s.last = noon.Add(-age)
}

func (s *savedInTurn) save(id string, age time.Duration) {
	s.add(savedState{ID: id, At: noon.Add(-age)}, s.last)
	s.saveUnrecorded(id, age)
}

func (s *savedInTurn) saveNewest() {
	for i := range keptStates {
		s.save(fmt.Sprint(i), time.Duration(keptStates-i)*time.Minute)
	}
}

func (s *savedInTurn) garbage(now time.Time) []string {
	return (&retention{cluster: "c", states: &s.savedStates, now: now}).garbage(s.found)
}

func TestWhichStatesAreForgotten(t *testing.T) {
	var s savedInTurn
	s.write("another cluster's", 40*day, restic.Tags{State: true, Cluster: "other"})
	s.save("too old", 31*day)
	s.save("early on its day", 29*day+time.Hour)
	s.save("last of its day", 29*day)
	s.write("of another epoch", 2*time.Hour, restic.Tags{State: true, Cluster: "c", Epoch: 7})
	s.save("eleventh", time.Hour)
	s.saveNewest()
	if diff := cmp.Diff([]string{"too old", "early on its day", "eleventh"}, s.garbage(noon)); diff != "" {
		t.Errorf("forgotten (-want +got):\n%s", diff)
	}
	s.save("a year later", -365*day)
	if got := s.garbage(noon.Add(365 * day)); len(got) != len(s.found)-1-keptStates {
		t.Errorf("a year later it forgets %v", got)
	}
}

// A leader of version 0.5 records no states, before an upgrade or between two newer leaders.
func TestStatesOfAnOlderLeaderStayForTheirTime(t *testing.T) {
	var s savedInTurn
	s.saveUnrecorded("too old", 31*day)
	s.saveUnrecorded("before the upgrade", 9*day)
	s.save("first", 8*day)
	s.saveUnrecorded("in between", 5*day)
	if got := s.garbage(noon); len(got) > 0 {
		t.Errorf("with one record, it forgets %v", got)
	}
	s.saveNewest()
	if diff := cmp.Diff([]string{"too old"}, s.garbage(noon)); diff != "" {
		t.Errorf("forgotten (-want +got):\n%s", diff)
	}
}

func TestAnOutageMakesNoBackupExpire(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "every: 1h", "every: 1h, keep: 4h", 1))
	for range 5 {
		c.backUp("shop_data")
	}
	c.now = c.now.Add(30 * day)
	c.backUp("shop_data")
	if got := c.retention().expired(); len(got) != 2 {
		t.Errorf("expired: %q, want the oldest two", got)
	}
}

// They sort before all others, but have the newest data.
func TestBackupsOfASlowClockStay(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "every: 1h", "every: 1h, keep: 4h", 1))
	c.backUpEach(time.Hour, 5, "shop_data")
	c.now = c.now.Add(-30 * day)
	c.backUpEach(time.Hour, 2, "shop_data")
	c.now = c.now.Add(30 * day)
	if got := c.retention().expired(); len(got) != 0 {
		t.Errorf("expired: %q", got)
	}
	c.backUpEach(time.Hour, 9, "shop_data")
	if got := c.retention().expired(); len(got) != 11 {
		t.Errorf("%d of 16 have expired, want all but the newest five", len(got))
	}
}

func TestAVolumeThatStartsEmptyKeepsItsLastBackup(t *testing.T) {
	file := strings.Replace(oneDatabase, "every: 1h", "every: 1h, keep: 1h", 1)
	c := newCluster(t, file)
	c.backUp("shop_data")
	if err := c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}); err != nil {
		t.Fatal(err)
	}
	c.removeByHand("n1", "shop_data")
	if err := c.deploy(file); err != nil {
		t.Fatal(err)
	}
	if want := "`orch volume restore shop_data --backup 030000000000`"; !strings.Contains(strings.Join(c.warnings, "\n"), want) {
		t.Errorf("the deploy warns %q, want %s", c.warnings, want)
	}
	for range 3 {
		c.backUp("shop_data")
	}
	if got := c.retention().expired(); len(got) != 1 || !strings.HasPrefix(got[0], "0400") {
		t.Errorf("expired: %q, want the first backup of the new volume", got)
	}
	if restore := c.until(api.TransferCopying, request(api.TransferRestore, "")); len(restore.Warnings) != 1 {
		t.Errorf("the restore warns %q", restore.Warnings)
	}
}
