package backups

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// withOneMirroredCopy returns a cluster whose volume shop_data has a backup, and a mirror with one copy, on n1.
func withOneMirroredCopy(t *testing.T) *cluster {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1,
		Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}}))
	c.settle()
	return c
}

// primarySays commits a proposal of n1, under an order of the mirrors' planner.
func (c *cluster) primarySays(order api.MirrorOrder, p volume.Proposal) {
	m := *volume.Read(c.snap()).Mirror("shop_data")
	m.Order = order
	c.commit(api.Mirrors.Put(c.snap(), m.Volume, &m))
	p.Volume, p.Node, p.ID, p.Epoch = m.Volume, "n1", m.ID, m.Epoch
	c.commit(volume.PlanProposal(c.snap(), &p, c.now))
	c.settle()
}

// waitsForMirrors returns false and the failure if a transfer does not wait.
func (c *cluster) waitsForMirrors(t *api.Transfer) (bool, error) {
	ended, cancel := context.WithCancel(c.t.Context())
	cancel()
	err := (&runner{&server{activity: &activity{}, Manager: &feature.Manager{Replica: &leader.Replica{Store: c.store}}}, t}).awaitMirrors(ended)
	return errors.Is(err, context.Canceled), err
}

// A fault is forgotten after ten minutes, and the primary then reports it anew.
func TestLongRestoreOfADamagedMirror(t *testing.T) {
	c := withOneMirroredCopy(t)
	restore := c.until(api.TransferCopying, request(api.TransferRestore, ""))
	c.now = c.now.Add(10 * time.Minute)
	c.primarySays(api.MirrorMount, volume.Proposal{Kind: volume.Fail, Why: "structure needs cleaning"})
	c.now = c.now.Add(time.Minute)
	c.step(restore, nil)
	c.step(restore, nil)
	if waits, err := c.waitsForMirrors(restore); !waits {
		c.step(restore, err)
		t.Errorf("the restore is %s: %s", restore.Phase, restore.Error)
	}
}

func TestRefusedRestoreLeavesNoEmptyVolume(t *testing.T) {
	c := withOneMirroredCopy(t)
	restore := c.until(api.TransferInstalling, request(api.TransferRestore, ""))
	c.primarySays(api.MirrorUnfold, volume.Proposal{Kind: volume.End, Why: "its copy is missing"})
	c.wipe("n1")
	c.step(restore, &nodeError{hostname: "n1", err: api.Errorf(api.CodeConflict, "a container uses the scratch volume")})
	c.runs()
}

func TestMoveOfAMirrorThatCannotBeMounted(t *testing.T) {
	c := withOneMirroredCopy(t)
	c.primarySays(api.MirrorMount, volume.Proposal{Kind: volume.Fail, Why: "its disk has failed"})
	if move, err := c.start(request(api.TransferMove, "n2")); err == nil {
		if waits, _ := c.waitsForMirrors(move); waits {
			t.Error("the move waits for a copy that nobody fills")
		}
	}
}

func TestRestoreOfAMirrorThatFailsOverMeanwhile(t *testing.T) {
	c := withOneMirroredCopy(t)
	restore := c.until(api.TransferCopying, request(api.TransferRestore, ""))
	m := *volume.Read(c.snap()).Mirror("shop_data")
	m.Primary = api.MirrorSide{Node: "n2", Hostname: "n2"}
	c.commit(api.Mirrors.Put(c.snap(), m.Volume, &m))
	c.scale("shop_db", 2)
	c.runs("shop_db.1 on n2", "shop_db.2 on n2")

	c.step(restore, nil)
	c.runs()
	c.finish(restore)
	c.lists("shop_data n1 current", "shop_data n2 old")
}

func TestMoveFailsIfItsTargetCannotMountTheMirror(t *testing.T) {
	c := withOneMirroredCopy(t)
	move := c.until(api.TransferInstalling, request(api.TransferMove, "n2"))
	m := *volume.Read(c.snap()).Mirror("shop_data")
	m.Primary, m.Second = api.MirrorSide{Node: "n2", Hostname: "n2"}, m.Primary
	m.Current, m.Mounted = true, api.MirrorSpec{}
	c.commit(api.Mirrors.Put(c.snap(), m.Volume, &m))
	if waits, err := c.waitsForMirrors(move); !waits {
		t.Errorf("the move does not wait for the mount: %v", err)
	}
	failure := volume.Proposal{Kind: volume.Fail, Why: "structure needs cleaning", Volume: m.Volume, Node: "n2", ID: m.ID, Epoch: m.Epoch}
	c.commit(volume.PlanProposal(c.snap(), &failure, c.now.Add(time.Second)))
	if waits, err := c.waitsForMirrors(move); waits || err == nil {
		t.Errorf("after the failed mount, the move waits: %t, with %v", waits, err)
	}
}
