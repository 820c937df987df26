package backups

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// withMirrorOnTwoNodes returns a cluster whose volume shop_data has its primary on n1, and a current copy on n2.
func withMirrorOnTwoNodes(t *testing.T) *cluster {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data"]}
volumes:
  data: {}
`)
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1, Current: true,
		Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}, Second: api.MirrorSide{Node: "n2", Hostname: "n2"}}))
	c.settle()
	return c
}

func TestOneCopyOfAMirrorIsNotRemoved(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	c.commit([]api.Change{{Service: c.snap().ServiceByName("shop_db"), Delete: true}}, nil)
	c.settle()
	for _, node := range []string{"n1", "n2"} {
		_, err := newCatalog(c.snap()).planRemoval(&api.RemoveVolumeRequest{Volume: "shop_data", Node: node}, 0)
		if err == nil || !strings.Contains(err.Error(), "one of the two copies") {
			t.Errorf("--node %s: %v", node, err)
		}
	}
}

func TestSecondCopyOnALostNodeIsListedAsLost(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	c.setState("n2", api.NodeDown)
	entries, err := newCatalog(c.snap()).entries(nil, c.now)
	if err != nil || len(entries) != 2 || entries[0].State != api.CopyCurrent || entries[1].State != api.CopyLost {
		t.Errorf("%+v, %v", entries, err)
	}
}

// The primary keeps its mount while the record is in doubt, so nothing can be installed there.
func TestNoRestoreOntoAMountedMirrorInDoubt(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Cluster, m.Seen = m.Cluster+1, map[api.NodeID]api.MirrorCopy{"n1": {ID: "m", Epoch: 1, Whole: true, Primary: true}}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	_, err := c.start(api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data"}})
	if err == nil || !strings.Contains(err.Error(), "orch volume forget shop_data") {
		t.Errorf("the restore: %v", err)
	}
}

// doubt makes the record of shop_data one from before a recovery. n2 has shown the newest copy.
func (c *cluster) doubt() {
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Cluster, m.Seen = m.Cluster+1, map[api.NodeID]api.MirrorCopy{"n2": {ID: "m", Epoch: 3, Whole: true}}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
}

// The record's primary may be stale. Its data must become neither the current copy nor the newest backup.
func TestMirrorInDoubtIsNotMovedOrBackedUp(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	c.doubt()
	_, errMove := c.start(api.TransferRequest{Kind: api.TransferMove, Volumes: []string{"shop_data"}, Node: "n3"})
	catalog := newCatalog(c.snap())
	_, errBackup := catalog.takeRequest(catalog.copies["shop_data"], "")
	for _, err := range []error{errMove, errBackup} {
		if err == nil || !strings.Contains(err.Error(), "is not known yet") {
			t.Errorf("the refusal is %v", err)
		}
	}
	if _, err := volume.PlanDeparture(c.snap(), c.snap().Nodes["n2"], api.VolumesKept); err == nil {
		t.Error("the node with the newest copy can be removed without a question")
	}
}

// withUnusedMirror is withMirrorOnTwoNodes after the removal of its service. n3 has an old plain copy.
func withUnusedMirror(t *testing.T) *cluster {
	c := withMirrorOnTwoNodes(t)
	c.list("n3", "shop_data")
	c.commit([]api.Change{{Task: &api.Task{
		ID: "former", ServiceID: "gone", Slot: 1, NodeID: "n3", Spec: c.snap().ServiceByName("shop_db").Spec.Task,
		Desired: api.DesiredStop, Status: api.TaskStatus{State: api.TaskFailed},
	}}}, nil)
	c.commit([]api.Change{{Service: c.snap().ServiceByName("shop_db"), Delete: true}}, nil)
	c.settle()
	return c
}

// In doubt, each node may have the volume mounted, and the newest data.
func TestNoCopyOfAMirrorInDoubtIsRemoved(t *testing.T) {
	c := withUnusedMirror(t)
	if _, err := newCatalog(c.snap()).planRemoval(&api.RemoveVolumeRequest{Volume: "shop_data", Node: "n3"}, 0); err != nil {
		t.Fatal(err)
	}
	c.doubt()
	for _, node := range []string{"n3", ""} {
		_, err := newCatalog(c.snap()).planRemoval(&api.RemoveVolumeRequest{Volume: "shop_data", Node: node}, 0)
		wantRefusal(t, err, "is not known yet")
	}
}

// After a promotion, the former primary has the second copy, and may still have it mounted.
func TestFormerPrimaryIsNotRemovedBeforeTheNextMount(t *testing.T) {
	c := withUnusedMirror(t)
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Second, m.Mounted = api.MirrorSide{Node: "n3", Hostname: "n3"}, api.MirrorSpec{}
	m.Faults = map[api.NodeID]api.MirrorFault{"n1": {Why: "its copy is missing"}}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	_, err := newCatalog(c.snap()).planRemoval(&api.RemoveVolumeRequest{Volume: "shop_data", Node: "n3"}, 0)
	wantRefusal(t, err, "one of the two copies")
}

// A slow end lets the node report that it lacks the volume while the mirror's record still exists.
func TestDeletedMirrorIsNotListed(t *testing.T) {
	c := withUnusedMirror(t)
	c.commit(volume.PlanEnding(c.snap(), "shop_data", api.MirrorDelete))
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Order = api.MirrorDelete
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	c.wipe("n1")
	c.wipe("n3")
	c.commit(volume.PlanProposal(c.snap(), &volume.Proposal{Kind: volume.End, Volume: "shop_data", Node: "n1", ID: m.ID, Epoch: m.Epoch}, c.now))
	c.settle()
	c.commit(api.Mirrors.Delete(c.snap(), "shop_data"), nil)
	c.settle()
	c.lists()
	if _, err := volume.PlanDeparture(c.snap(), c.snap().Nodes["n1"], api.VolumesKept); err != nil {
		t.Error(err)
	}
}

// An earlier version could leave the copy of a deleted mirror in the state, as one that its node has yet to report.
func TestRemovalEndsACopyThatWasNeverReported(t *testing.T) {
	c := withUnusedMirror(t)
	c.wipe("n1")
	c.wipe("n3")
	c.commit(api.Mirrors.Delete(c.snap(), "shop_data"), nil)
	c.settle()
	c.commit(volume.PlanDeleted(c.snap(), "shop_data", "n1"), nil)
	c.settle()
	c.lists()
}

// The stale copy on n2 is retired only after the command.
func TestForgottenMirrorNeedsNoSecondCommand(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Current = false
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	c.slow = true
	c.must(c.forget("shop_data"))
	c.list("n2", "shop_data_mirror-20260101-120000")
	c.settle()
	if standing := volume.Read(c.snap()).JudgeEmptyStart("shop_data"); !standing.MayStart() {
		t.Errorf("the volume %s", standing.Cause.Text(""))
	}
}
