package mirrors

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// The answer comes from the state alone, so each manager gives it.
func TestWhyNamesTheReasonOfAFailover(t *testing.T) {
	release := func(w *world) {
		w.stopTask()
		w.lead()
		w.does("data", "a", volume.Release)
	}
	storedByEarlierVersion := func(w *world) {
		w.set(down, "a")
		w.commit(failoverRecords.Put(w.snap, "data", &failover{Mirror: "data", Reason: "node-outdated", From: "a", To: "b", At: w.now}))
	}
	for want, history := range map[string]func(*world){
		"failed over from a to b 5m ago: node a was down":                     func(w *world) { w.set(down, "a") },
		"failed over from a to b 5m ago: node a was removed":                  func(w *world) { w.commit(nil, w.remove("a")) },
		"failed over from a to b 5m ago: node a ran an older version of orch": storedByEarlierVersion,
		"failed over from a to b 5m ago: node a could not mount it (no disk)": func(w *world) { w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "no disk"}) },
		"switched from a to b 5m ago: node a was drained":                     func(w *world) { w.set(drained, "a"); release(w) },
		"switched from a to b 5m ago: node a took no new tasks":               func(w *world) { w.set(paused, "a"); release(w) },
		"switched from a to b 5m ago: node a lacked the resources, ports or drivers for its tasks": func(w *world) {
			w.set(memory(1<<30), "a")
			w.editService(func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = 2 << 30 })
			release(w)
		},
	} {
		w := newWorld(t, "data")
		history(w)
		why := &api.Why{ID: "db"}
		explain(w.snap, w.now.Add(5*time.Minute), why)
		if len(why.Reasons) != 2 || why.Reasons[1] != "volume data "+want {
			t.Errorf("the reasons are %q, want %q", why.Reasons, want)
		}
	}
}

func TestFailoverEndsWithItsMirror(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "a")
	w.commit(api.Mirrors.Delete(w.snap, "data"), nil)
	w.lead()
	if left := failoverRecords.Encoded(w.snap); len(left) > 0 {
		t.Errorf("the state still has %v", left)
	}
}

func TestJoiningCopyDoesNotReplaceAFailedPrimary(t *testing.T) {
	w := newWorld(t, "data")
	w.does("data", "a", volume.GoAlone)
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "no disk"})
	w.has("data", "a>b next:b mount")
}

func TestWhyNamesTheHoldersOfASwitch(t *testing.T) {
	w := newWorld(t, "data")
	w.set(drained, "a")
	w.stopTask()
	w.lead()
	holders := []blockdev.Holder{{PID: 7, Program: "bash"}, {PID: 9, Program: "nginx", ByMount: true}}
	w.propose("data", "a", volume.Proposal{Kind: volume.Release, Why: nameHolders(holders)})
	why := &api.Why{ID: "db"}
	explain(w.snap, w.now.Add(5*time.Minute), why)
	const want = "volume data switched from a to b 5m ago: node a was drained. The switch waited, because the volume was held open on a " +
		`by "bash" (process 7) and a mount in the namespace of "nginx" (process 9)`
	if len(why.Reasons) != 2 || why.Reasons[1] != want {
		t.Errorf("the reasons are %q, want %q", why.Reasons, want)
	}
	w.commit(api.Mirrors.Delete(w.snap, "data"), nil)
	w.lead()
	if left := heldOpenRecords.Encoded(w.snap); len(left) > 0 {
		t.Errorf("the state still has %v", left)
	}
}
