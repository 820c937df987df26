package orchestrator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// A slot counts its exits without keeping a task for each.
func TestManyAttempts(t *testing.T) {
	type outcome struct {
		Started, MostKept int
		LastReason        string
	}
	const lastReason = "restart after 1s, 20 exits in a row"
	for window, want := range map[time.Duration]outcome{
		0:         {Started: 21, MostKept: 6, LastReason: lastReason},
		time.Hour: {Started: 21, MostKept: 21, LastReason: lastReason},
	} {
		c := newCluster(1)
		c.service("worker", func(s *api.ServiceSpec) {
			s.Restart.Delay, s.Restart.MaxAttempts, s.Restart.Window = time.Second, 20, window
		})
		var got outcome
		seen := map[api.TaskID]bool{}
		for range 300 {
			c.work(1, time.Second, false)
			got.MostKept = max(got.MostKept, len(c.snap.Tasks))
			for id, task := range c.snap.Tasks {
				if !seen[id] {
					seen[id] = true
					got.LastReason, _, _ = strings.Cut(task.Reason, ":")
				}
			}
		}
		got.Started = len(seen)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("window %v (-want +got):\n%s", window, diff)
		}
		if _, gaveUp := orchestrator.Ended(c.snap, c.snap.Services["worker"], api.Sorted(c.snap.Tasks)); !gaveUp {
			t.Errorf("window %v: the slot has not given up", window)
		}
	}
}
