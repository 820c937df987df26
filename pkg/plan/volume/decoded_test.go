package volume

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Backups gives each state its own backups, in whatever order the states are read.
func TestBackupsOfManyStates(t *testing.T) {
	random, states := rand.New(rand.NewPCG(1, 2)), []*api.Snapshot{{}}
	for range 300 {
		snap, id := states[random.IntN(len(states))], fmt.Sprint(random.IntN(12))
		changes := BackupRecords.Delete(snap, id)
		if random.IntN(3) > 0 {
			changes, _ = BackupRecords.Put(snap, id, &api.VolumeBackup{ID: id, Volume: fmt.Sprint(random.IntN(3)), At: time.Unix(random.Int64N(9), 0).UTC()})
		}
		states = append(states, snap.With(changes))

		snap = states[random.IntN(len(states))]
		var want map[string][]*api.VolumeBackup
		if len(snap.Records) > 0 {
			want = map[string][]*api.VolumeBackup{}
		}
		for _, r := range snap.Records {
			b, _ := BackupRecords.Get(snap, r.ID)
			want[b.Volume] = append(want[b.Volume], b)
			slices.SortFunc(want[b.Volume], CompareBackups)
		}
		got, err := Backups(snap)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Fatalf("%v (-want +got):\n%s", err, diff)
		}
	}
}
