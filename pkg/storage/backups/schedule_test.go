package backups

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// timesOf returns the minutes of a day at which hourly work starts.
func timesOf(name string) (minutes []int) {
	var a attempts
	for minute := range 24 * 60 {
		if now := noon.Add(time.Duration(minute) * time.Minute); a.due(name, time.Hour, now) {
			a, minutes = a.after(now, nil), append(minutes, minute)
		}
	}
	return minutes
}

func TestScheduleKeepsItsIntervalAndIsSpread(t *testing.T) {
	used := map[int]bool{}
	for i := range 20 {
		minutes := timesOf(fmt.Sprintf("shop_data%d#1", i))
		if minutes[0] != 0 || minutes[1] > 60 {
			t.Errorf("the first backups are at the minutes %v", minutes[:2])
		}
		for j := 2; j < len(minutes); j++ {
			if minutes[j]-minutes[j-1] != 60 {
				t.Fatalf("backups at the minutes %v", minutes)
			}
		}
		used[minutes[1]] = true
	}
	if len(used) < 12 {
		t.Errorf("20 volumes use only the minutes %v", api.SortedKeys(used))
	}
}

func TestScheduleAfterFailuresAndJumps(t *testing.T) {
	done := attempts{Succeeded: noon}
	failed := done.after(noon.Add(time.Minute), errors.New("full"))
	for _, test := range []struct {
		name string
		a    attempts
		now  time.Duration
		want bool
	}{
		{"just done", done, 0, false},
		{"the clock was set back", done, -48 * time.Hour, true},
		{"just failed", failed, time.Minute + time.Second, false},
		{"the pause is over", failed, time.Minute + firstRetry, true},
		{"the second pause is longer", failed.after(failed.Failed, errors.New("full")), time.Minute + firstRetry, false},
	} {
		if got := test.a.due("v", 24*time.Hour, noon.Add(test.now)); got != test.want {
			t.Errorf("%s: due is %v", test.name, got)
		}
	}
}

func TestBrokenBackups(t *testing.T) {
	c := newCluster(t, oneDatabase)
	broken := func(want ...string) {
		t.Helper()
		var got []string
		for _, p := range problems(c.snap(), c.now) {
			if p.Kind == api.KindVolume {
				got = append(got, p.Name+": "+p.Why)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("problems (-want +got):\n%s", diff)
		}
	}
	list, err := newCatalog(c.snap()).statuses(c.now)
	if err != nil {
		t.Fatal(err)
	}
	c.commit(newCatalog(c.snap()).planStatuses(list))
	broken()
	c.now = c.now.Add(2 * time.Hour)
	broken("shop_data: the backup is overdue: it has no backup yet, and its interval is 1h")
	c.backUp("shop_data")
	broken()
	c.commit(planOutcome(c.snap(), newCatalog(c.snap()).copies["shop_data"], "", nil, c.now, errors.New("the store is full")))
	broken("shop_data: the backup to offsite failed (its last backup is 1h old): the store is full")
	c.backUp("shop_data")
	broken()
	c.setState("n1", api.NodeDown)
	broken("shop_data: it is on node n1, which is not available; its last backup is 1h old (2026-01-02 06:00:00 UTC)")
}

func TestUnknownStoreIsRefused(t *testing.T) {
	c := newCluster(t, oneDatabase)
	wantRefusal(t, c.deploy(strings.Replace(oneDatabase, "offsite", "ofsite", 1)), "orch volume store create ofsite")
}

// A node that was cut off answers after its volume was restored elsewhere.
func TestLateBackupOfAReplacedCopyIsDropped(t *testing.T) {
	c := newCluster(t, oneDatabase)
	group := newCatalog(c.snap()).copies["shop_data"]
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	_, err := planOutcome(c.snap(), group, "", []api.VolumeBackup{{ID: "late", Volume: "shop_data", Store: "offsite"}}, c.now, nil)
	if !errors.Is(err, errInterrupted) {
		t.Errorf("got %v", err)
	}
}
