package mirrors

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The primary reports nothing while it has no mount, so the last obstacle stays in the status.
func TestOldObstacleHidesNoFault(t *testing.T) {
	w := newWorld(t, "data")
	w.does("data", "a", volume.GoAlone)
	w.reports(func(s *volume.MirrorStatus) { s.Obstacle = "container x uses the volume" })
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "its disk has failed"})
	w.tells("its disk has failed")
}

func TestSecondCopyOfALostPrimaryIsNotRemovedWithoutAQuestion(t *testing.T) {
	w := newWorld(t, "data", "plain")
	w.stopTask()
	w.set(down, "a")
	w.has("data", "a=b next:b")
	if w.remove("b") == nil {
		t.Error("the node with the only reachable copy was removed")
	}
}

func TestAdviceAfterTheOnlyGoodCopyIsAbandoned(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b")
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "its copy is missing"})
	changes, err := volume.PlanDeparture(w.snap, w.snap.Nodes["b"], api.VolumesAbandoned)
	w.commit(append(changes, api.Change{Node: w.snap.Nodes["b"], Delete: true}), err)
	w.lead()
	w.tells("orch volume restore data")
}

func TestNoRestoreIsAdvisedWithoutABackup(t *testing.T) {
	w := newWorld(t, "data")
	w.commit(volume.BackupRecords.Delete(w.snap, "data"), nil)
	w.set(down, "b")
	w.set(down, "a")
	if found := problems(w.snap, w.now); len(found) != 1 || strings.Contains(found[0].Do, "restore") || !strings.Contains(found[0].Do, "forget") {
		t.Errorf("problems: %+v", found)
	}
}
