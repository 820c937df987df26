package backups

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// In these tests a restored or recovered state meets the files of a mirror that it does not have.

// After the time of the state, the volume has moved to n2, and has become a mirror there.
func TestRestoredStateStartsOnNoCopyThatAMirrorHasReplaced(t *testing.T) {
	const retired = "shop_data_mirror-20260103-120000"
	for _, trace := range []string{"the stamp of the old copy", "the retired copy"} {
		t.Run(trace, func(t *testing.T) {
			c := newCluster(t, oneDatabase)
			restore, before := c.saveState(), c.snap().Nodes["n1"].Info
			c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}}))
			c.slow = true
			c.until(api.TransferDone, request(api.TransferMove, "n2"))
			c.slow, c.now = false, c.now.Add(3*day)
			c.wipe("n2")
			if trace == "the retired copy" {
				c.changeNode("n1", func(n *api.Node) { n.Info = before }) // as if it had been away
				c.list("n2", retired)
			}
			restore()
			c.runs()

			c.list("n2", retired)
			if trace == "the retired copy" {
				c.recover() // the copy is still news, although this state lists it
				c.runs()
			}
			c.advises("orch volume use shop_data --content " + retired + " --node n2")
			c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{"shop_data"}, Content: retired, Node: "n2"})
			c.runs("shop_db.1 on n2")
		})
	}
}

// After the time of the state, the mirror was made, and n1 has lost that copy.
func TestRestoredStateMakesNoMirrorOfItsMountPoint(t *testing.T) {
	const plain = "shop_data_plain-20260103-120000"
	c := newCluster(t, withoutPolicy)
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}, Cluster: 1}))
	restore := c.saveState()
	c.now = c.now.Add(3 * day)
	c.list("n1", plain)
	restore()
	m := &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data"}, Primary: api.MirrorSide{Node: "n1"}}
	if volume.Read(c.snap()).MayBeMade(m) {
		t.Error("the mirror may be made")
	}
	c.advises("orch volume use shop_data --content " + plain + " --node n1")
}

// afterAMirror returns a cluster whose volume was mirrored until January 5, and has been plain for 30 days since. A
// node has a leftover of that mirror.
func afterAMirror(t *testing.T, leftover string, on api.NodeID) *cluster {
	c := newCluster(t, withoutPolicy)
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1,
		Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}, Second: api.MirrorSide{Node: "n2", Hostname: "n2"}}))
	c.settle()
	c.now = c.now.Add(3 * day)
	c.commit(api.Mirrors.Delete(c.snap(), "shop_data"), nil)
	c.loseContainers("n1")
	c.list(on, leftover)
	c.now = c.now.Add(30 * day)
	c.settle()
	return c
}

const staleCopy = "shop_data_mirror-20260103-120000"

func TestLeftoverOfAMirrorDelaysNoRecovery(t *testing.T) {
	t.Run("the database's machine joins again", func(t *testing.T) {
		c := afterAMirror(t, "unrelated", "n2")
		again := *c.snap().Nodes["n1"]
		c.changeNode("n2", func(n *api.Node) { n.Role = api.RoleWorker })
		c.recover()
		c.list("n2", staleCopy) // it has been away since that date
		again.ID, again.Meta, again.Role = "again", api.Meta{}, api.RoleWorker
		c.commit([]api.Change{{Node: &again}}, nil)
		c.settle()
		c.runs("shop_db.1 on again")
	})
	t.Run("the stack is deployed again", func(t *testing.T) {
		c := afterAMirror(t, staleCopy, "n2")
		c.must(c.edit(removeShop))
		c.saveState()()
		c.must(c.deploy(withoutPolicy))
		c.runs("shop_db.1 on n1")
	})
	t.Run("the volume is mirrored again", func(t *testing.T) {
		c := afterAMirror(t, "shop_data_plain-20260102-040000", "n1")
		c.must(c.edit(removeShop))
		c.saveState()()
		m := &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}, Cluster: 1, Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}}
		c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
		if !volume.Read(c.snap()).MayBeMade(m) {
			t.Error("the mirror may not be made")
		}
	})
}

func TestRetiredCopyFromBeforeAMoveIsNotAdvised(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	restore := c.saveState()
	c.list("n1", staleCopy)
	c.now = c.now.Add(30 * day)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	restore()
	c.advises("orch volume use shop_data --node n1") // after "join the machine with the newer copy"
}

// The mirror may have failed over to n1, which would then have it mounted over the old copy's stamp.
func TestMirrorInDoubtGetsNoStamp(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1, Current: true,
		Primary: api.MirrorSide{Node: "n2", Hostname: "n2"}, Second: api.MirrorSide{Node: "n1", Hostname: "n1"}}))
	c.settle()
	c.saveState()()
	c.changeNode("n1", func(n *api.Node) { n.Info.Stamps = map[string]api.VolumeStamp{} })
	if missing := volume.Read(c.snap()).MissingStamps(); len(missing) > 0 {
		t.Errorf("stamps are sent: %+v", missing)
	}
}

func TestWaiverEndsWithTheNewData(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Current = false
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	c.changeNode("n2", func(n *api.Node) { n.Availability = api.AvailabilityPause })
	c.must(c.forget("shop_data"))
	c.now = c.now.Add(time.Minute)
	c.settle()
	c.runs("shop_db.1 on n3")
	if copies := volume.Copies(c.snap()); len(copies) != 1 {
		t.Errorf("the copies are %+v", copies)
	}
}
