package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func TestFailover(t *testing.T) {
	w := newWorld(t, "data")
	generation := volume.Read(w.snap).Get("data").Current(1).Generation
	w.tells()
	w.set(down, "a")
	w.changesAfter(unplannedWait, "b=a next:a", "b=a next:c")
	w.homeIs("data", "b")
	w.mayNot("data", "a", volume.Proposal{Kind: volume.GoAlone, Epoch: 5})
	w.mayNot("data", "a", volume.Proposal{Kind: volume.GoAlone})
	w.does("data", "b", volume.Mount)
	w.has("data", "b>c next:c")
	w.tells("mirror-single", "being filled on c")
	w.does("data", "b", volume.EndJoin)
	w.set(ready, "a")
	w.has("data", "b=c next:c")
	if now := volume.Read(w.snap).Get("data").Current(1); now.Generation != generation || generation.Number == 0 {
		t.Errorf("the generation has changed from %v to %+v", generation, now)
	}
}

func TestStaleCopyIsNeverPromoted(t *testing.T) {
	w := newWorld(t, "data")
	w.does("data", "a", volume.GoAlone)
	w.mayNot("data", "a", volume.Proposal{Kind: volume.EndJoin, Epoch: 5}) // from before
	w.mayNot("data", "b", volume.Proposal{Kind: volume.EndJoin})
	w.set(down, "a")
	w.has("data", "a>b next:b")
	w.homeIs("data", "a")
	w.tells("mirror-down", "orch volume restore data")
	if w.remove("a") == nil {
		t.Error("the node with the only current copy was removed")
	}
}

func TestSecondCopy(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b")
	w.has("data", "a=b next:b") // only its daemon may be away
	w.does("data", "a", volume.GoAlone)
	w.changesAfter(unplannedWait, "a>b next:b", "a>b next:c")
	w.does("data", "a", volume.GoAlone)
	w.propose("data", "a", volume.Proposal{Kind: volume.GoAlone, Why: "no space left"})
	w.tells("could not be filled on c: no space left")
	w.set(ready, "b")
	w.has("data", "a>c next:b")
	if err := w.remove("b"); err != nil {
		t.Fatal(err)
	}
	w.set(down, "c")
	w.tells("no node can take the second", "c is down")
}

func TestMissingCopy(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b")
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "its disk has failed"})
	w.mayNot("data", "a", volume.Proposal{Kind: volume.Mount})
	w.tells("bring b back")
	w.set(ready, "b")
	w.has("data", "b=a next:c")
	w.propose("data", "b", volume.Proposal{Kind: volume.Fail, Why: "its copy is missing"})
	w.has("data", "b=a next:c mount") // both nodes have failed, so the leader does not promote node a
	w.now = w.now.Add(lastCopyMemory / 2)
	w.propose("data", "b", volume.Proposal{Kind: volume.Fail, Why: "its copy is still missing"})
	w.now = w.now.Add(lastCopyMemory / 2)
	w.lead()
	w.has("data", "a=b next:c")
}

func TestVolumesGoTogether(t *testing.T) {
	w := newWorld(t, "data", "log")
	w.does("log", "a", volume.GoAlone)
	w.set(drained, "a")
	w.has("data", "a=b next:b")
	w.does("log", "a", volume.EndJoin)
	w.has("data", "a=b next:b leave")
	w.stopTask()
	w.does("data", "a", volume.Release)
	w.has("data", "b=a next:a")
	w.does("data", "b", volume.Mount)
	w.does("log", "a", volume.Release)
	w.has("log", "b=a next:a")
}

func TestPlainVolumePreventsTheFailover(t *testing.T) {
	w := newWorld(t, "data", "plain")
	w.stopTask()
	w.set(down, "a")
	w.has("data", "a=b next:b")
	w.tells("orch volume forget plain")
	if _, _, err := volume.PlanForget(w.snap, "data"); err == nil {
		t.Error("a mirror with a current copy can be forgotten")
	}
	changes, _, err := volume.PlanForget(w.snap, "plain")
	w.commit(changes, err)
	w.lead()
	w.homeIs("data", "b")
}

func TestCacheDoesNotPreventTheFailover(t *testing.T) {
	w := newWorld(t, "data", "cache")
	w.stopTask()
	w.set(down, "a")
	w.homeIs("data", "b")

	w.set(ready, "a") // before the next task has started
	w.homeIs("data", "b")
	if home := volume.Read(w.snap).Home("cache", volume.TaskOf(w.snap.Services["db"], 1, ""), nil); home != nil {
		t.Errorf("the cache binds the task to %v, where its mirror is not", home.Nodes)
	}
}

func TestPrimaryLeavesANodeThatTakesNoTasks(t *testing.T) {
	w := newWorld(t, "data")
	w.set(paused, "a")
	w.has("data", "a=b next:b")
	w.stopTask()
	w.lead()
	w.has("data", "a=b next:b leave")
}

func TestBothNodesAreNotRemovedWithoutAQuestion(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b", "a")
	if w.remove("a") == nil && w.remove("b") == nil {
		t.Error("they are")
	}
}

func TestUnmirrorAfterAFailover(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.set(down, "a")
	w.pass(unplannedWait)
	w.does("data", "b", volume.Mount, volume.EndJoin)
	w.commit(volume.PlanEnding(w.snap, "data", api.MirrorUnfold))
	w.lead()
	w.mayNot("data", "c", volume.Proposal{Kind: volume.End})
	w.does("data", "b", volume.End)
	w.has("data", "b>c next:c drop")
	w.does("data", "c", volume.End)
	if m := w.mirror("data"); m != nil {
		t.Fatalf("the record stays: %+v", m)
	}
	w.homeIs("data", "b")
}

func TestDoubt(t *testing.T) {
	copyOf := func(epoch uint64, primary bool) api.MirrorCopy {
		return api.MirrorCopy{ID: "data", Epoch: epoch, Whole: true, Primary: primary}
	}
	t.Run("both sides answer", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout("c")
		w.mayNot("data", "a", volume.Proposal{Kind: volume.GoAlone})
		w.shows("b", copyOf(5, false))
		w.has("data", "in doubt")
		w.shows("a", copyOf(5, true))
		w.has("data", "a> next:b")
	})
	t.Run("one side has lost its copy", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout("c")
		w.shows("a", copyOf(5, true))
		w.shows("b", api.MirrorCopy{})
		w.has("data", "in doubt") // b may have taken over before it lost its disk
		w.tells("the copy on b, which may have been the newest, is gone", "orch volume forget data")
		changes, _, err := volume.PlanForget(w.snap, "data")
		w.commit(changes, err)
		w.lead()
		w.has("data", "a> next:b")
	})
	t.Run("the record is out of date", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout()
		w.shows("a", copyOf(5, true))
		w.shows("b", copyOf(7, true))
		w.has("data", "in doubt") // the second copy of epoch 7 may have taken over
		w.shows("c", copyOf(7, false))
		w.homeIs("data", "b")
	})
	t.Run("only the second copy is left", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout("a", "c")
		w.commit(volume.PlanAbandon(w.snap, func(id api.NodeID) bool { return id != "b" }), nil)
		w.shows("b", copyOf(5, false))
		w.tells("a may have its newest copy", "copy on b", "orch volume forget data")
		changes, _, err := volume.PlanForget(w.snap, "data")
		w.commit(changes, err)
		w.homeIs("data", "b")
	})
	t.Run("the primary's machine joins again", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout("a", "c")
		w.shows("b", copyOf(5, false))
		w.join("new", "a")
		w.lead()
		w.shows("new", copyOf(5, true))
		w.homeIs("data", "new")
	})
	t.Run("a copy from before an earlier recovery", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout()
		w.shows("a", copyOf(9, true))
		w.shows("b", api.MirrorCopy{ID: "data", Cluster: 30, Epoch: 7, Whole: true, Primary: true})
		w.shows("c", api.MirrorCopy{ID: "data", Cluster: 30, Epoch: 7, Whole: true})
		w.homeIs("data", "b")
	})
	t.Run("a joining copy proves that there was a newer one", func(t *testing.T) {
		w := newWorld(t, "data")
		w.recoverWithout("a")
		w.shows("b", copyOf(5, false))
		w.shows("c", api.MirrorCopy{ID: "data", Epoch: 6})
		w.tells("orch volume restore data")
	})
}

func TestFillingVolume(t *testing.T) {
	w := newWorld(t, "data")
	w.propose("data", "a", volume.Proposal{Kind: volume.Report, Status: volume.MirrorStatus{Used: 900 << 20, Total: 960 << 20}})
	w.tells("volume-filling", "93% full", "raise x-orch.size")
	all, err := gauges(w.snap, w.now)
	if err != nil || len(all) != 4 || all[0].Value != 2 || all[2].Value != 900<<20 {
		t.Errorf("the gauges are %+v: %v", all, err)
	}
}

func TestFillingHidesNoOtherProblem(t *testing.T) {
	w := newWorld(t, "data")
	w.reports(func(s *volume.MirrorStatus) { s.Used, s.Total = 830<<20, 960<<20 })
	w.set(down, "b", "c")
	w.does("data", "a", volume.GoAlone)
	if all := problems(w.snap, w.now); len(all) != 2 || all[0].Code != api.ProblemMirrorSingle || all[1].Code != api.ProblemVolumeFilling {
		t.Errorf("the problems are %+v", all)
	}
}

func TestOnlyGoodCopyIsNotRemovedWithoutAQuestion(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "b")
	w.propose("data", "a", volume.Proposal{Kind: volume.Fail, Why: "its copy is missing"})
	if w.remove("b") == nil {
		t.Error("the node with the second copy was removed")
	}
}

// The cluster is restored to a state from before `orch volume unmirror`.
func TestForgetKeepsThePlainVolume(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.set(func(n *api.Node) { n.Info.Volumes = []string{"data"} }, "a")
	before := volume.Read(w.snap).Get("data").Current(1).Generation
	w.recoverWithout()
	for _, id := range []api.NodeID{"a", "b", "c"} {
		w.shows(id, api.MirrorCopy{})
	}
	changes, _, err := volume.PlanForget(w.snap, "data")
	w.commit(changes, err)
	w.lead()
	w.homeIs("data", "a")
	if now := volume.Read(w.snap).Get("data").Current(1).Generation; now.Origin == before.Origin {
		t.Errorf("the volume may be empty, but its backups would expire as those of %v", now)
	}
}
