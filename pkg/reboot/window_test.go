package reboot

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

func TestWindowOfATurn(t *testing.T) {
	for name, c := range map[string]struct {
		boot   string // of the last step
		isDown bool
		after  time.Duration
		want   bool
	}{
		"the command runs":                 {after: RunLease / 2, want: true},
		"the run was killed":               {after: RunLease},
		"the machine dies in the command":  {isDown: true},
		"it reboots, and cannot tell that": {boot: "boot", isDown: true, after: 4 * time.Minute, want: true},
		"it stays away":                    {boot: "boot", isDown: true, after: 5 * time.Minute},
		"the clock has gone back":          {boot: "boot", isDown: true, after: -time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			snap := newState(t).Snapshot
			commit := func(changes []api.Change, err error) {
				if err != nil {
					t.Fatal(err)
				}
				snap = store.After(snap, changes)
				changes, _ = Step(snap, night, nil)
				snap = store.After(snap, changes)
			}
			for _, boot := range []string{"", c.boot} {
				commit(PlanStep(snap, &api.RebootRequest{Run: "run", Step: api.RebootTake, Node: "n1", Boot: boot}, false, api.Author{}, night))
			}
			if c.isDown {
				n := *snap.Nodes["n1"]
				n.State = api.NodeDown
				commit([]api.Change{{Node: &n}}, nil)
			}
			if got := PlannedAt(snap, night.Add(c.after)).Reboots("n1"); got != c.want {
				t.Errorf("the reboot goes as planned: %t, want %t", got, c.want)
			}
		})
	}
}
