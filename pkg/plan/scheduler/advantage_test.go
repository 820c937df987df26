package scheduler

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The reason for a placement counts all tasks of the node, also those that an update replaces.
func TestPlacementCountsOldTasks(t *testing.T) {
	updated := func(s *api.Service) { s.SpecVersion = 2 }
	current := func(t *api.Task) { t.SpecVersion = 2 }
	for want, c := range map[string]*cluster{
		"1 task of the service and 2 in all (1 outdated or stopping)": newCluster("a").service("web", updated).service("db", nil).
			task("db", "db", 1, "a", nil).task("old", "web", 1, "a", nil).task("new", "web", 1, "", current),
		"2 tasks of the service and 2 in all": newCluster("a").service("web", nil).
			task("1", "web", 1, "a", nil).task("2", "web", 2, "a", nil).task("new", "web", 3, "", nil),
	} {
		changes := new(Scheduler).Plan(&c.Snapshot, now)
		if len(changes) != 1 || len(changes[0].Task.History) != 1 {
			t.Fatalf("planned: %+v", changes)
		}
		if got := changes[0].Task.History[0].What; got != "placed on host-a: 1 of 1 nodes suited, this one had "+want {
			t.Errorf("got %q, want %q at its end", got, want)
		}
	}
}
