package backups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// A manager that leads again gives a test restore time to be resumed, whatever it knew in its earlier term.
func TestLeftoversInTheNextTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leftovers{}
		l.note("id", "test-x/", time.Now().Add(work.Abandoned))
		time.Sleep(5 * time.Minute)
		if l.forget(); l.due("id") {
			t.Error("the first sweep removes a test that may be running")
		}
		if time.Sleep(work.Abandoned); !l.due("id") {
			t.Error("the test's scratch volume stays")
		}
	})
}

func TestFrequentChangesCauseNoBackupOfTheState(t *testing.T) {
	snap := &api.Snapshot{Cluster: &api.Cluster{}}
	for _, kind := range []string{"notification timers", "calls", api.BlockKind} {
		record := api.Change{Record: &api.Record{Kind: kind, ID: "chat"}}
		if essenceOf(snap.With([]api.Change{record})) != essenceOf(snap) {
			t.Errorf("a record of %s makes the leader save the state in every store", kind)
		}
	}
}

// The next leader does not wait five minutes for the loader of an earlier one.
func TestAbandonedLoaderIsKilled(t *testing.T) {
	c := newCluster(t, "services: {db: {image: db, stop_grace_period: 5m}}")
	loader := c.snap().ServiceByName("shop_db")
	c.commit(planKill(c.snap(), loader), nil)
	tasks := find.Tasks(c.snap(), loader.ID)
	if c.snap().Services[loader.ID] != nil || len(tasks) != 1 || tasks[0].Spec.StopGrace != time.Second {
		t.Errorf("the service: %v; its tasks: %+v", c.snap().Services[loader.ID], tasks)
	}
}
