package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A restore brings other content for "data" to the node of the second copies, and "log" follows by a switch. The
// installation may begin as soon as "log" is there. If "data" switched too, its old files would replace the restored ones.
func TestRestoredMirrorDoesNotSwitchToTheTarget(t *testing.T) {
	w := newWorld(t, "data", "log")
	w.stopTask()
	w.commit(volume.TransferRecords.Put(w.snap, "t", &api.Transfer{
		ID: "t", Kind: api.TransferRestore, Phase: api.TransferInstalling, To: "b", ToName: "b", Started: w.now,
		Volumes: []api.TransferVolume{{Name: "data", From: "a", Slots: []int{1}, Staged: "scratch"}, {Name: "log", From: "a", Slots: []int{1}, Mirrored: true}},
	}))
	w.lead()
	w.does("log", "a", volume.Release)
	w.has("log", "b=a next:a")
	w.has("data", "a=b next:b")
	w.set(down, "a")
	w.has("data", "a=b next:b")
}
