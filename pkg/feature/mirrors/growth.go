package mirrors

import (
	"cmp"
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
)

// A deploy checks that both disks have room for a larger size, but a node may be silent then, or fill up afterwards.
// The mirror then keeps its old size and both copies. It grows when there is room, unless a deploy takes the size back.

// growthRetry separates two attempts of a mirror that could not grow.
const growthRetry = 5 * time.Second

// onlyResizes reports whether a mounted mirror needs no other change than another size. A smaller size takes back a
// growth that has failed: no image shrinks.
func onlyResizes(m *api.Mirror) bool {
	return volume.IsMounted(m) && m.Mounted.Size != m.Size && m.Mounted.SelfFlush == m.SelfFlush
}

// actualSize returns the size that a mirror has, or is about to get.
func actualSize(snap *api.Snapshot, m *api.Mirror) int64 {
	return cmp.Or(volume.StatusOf(snap, m).Cramped.Size, m.Size)
}

// claimSize enlarges the image, and goes on alone. The next steps have the process grow, and join the second copy at the new size.
func (c *localCopy) claimSize(ctx context.Context, m *api.Mirror) error {
	c.enlarge(ctx, m)
	claimed, err := c.claim(ctx, m, volume.Proposal{Kind: volume.Mount, Mounted: m.MirrorSpec})
	if err != nil {
		return err
	}
	return c.GoAlone(claimed.Epoch)
}

// enlarge gives the image the mirror's size, unless a disk is known to lack the room.
func (c *localCopy) enlarge(ctx context.Context, m *api.Mirror) {
	if c.Size() < m.Size {
		c.enlargeWithin(m, cmp.Or(c.roomOfSecond(ctx, m), m.Size))
	}
}

// enlargeLate repeats a failed enlarge when that is due. It needs the second node's answer: a reboot there is no reason to grow.
func (c *localCopy) enlargeLate(ctx context.Context, m *api.Mirror) {
	if c.Size() >= m.Size || time.Since(c.primary.triedToGrow) < growthRetry {
		return
	}
	c.primary.triedToGrow = time.Now()
	if m.Second.Node == "" {
		c.enlargeWithin(m, m.Size)
	} else if largest := c.roomOfSecond(ctx, m); largest > 0 {
		c.enlargeWithin(m, largest)
	}
}

// enlargeWithin enlarges the image if the second copy can follow, and otherwise notes which node is in the way.
func (c *localCopy) enlargeWithin(m *api.Mirror, largestSecond int64) {
	if largestSecond < m.Size {
		c.primary.lacksRoom = m.Second.Hostname
		return
	}
	if err := c.Reserve(m.Size); err != nil && c.primary.lacksRoom != m.Primary.Hostname {
		c.primary.lacksRoom = m.Primary.Hostname
		c.Log.Warn("a mirror cannot grow", "volume", c.Name, "err", err)
	}
}

// roomOfSecond returns the largest size that the second copy could have; 0 if its node does not tell.
func (c *localCopy) roomOfSecond(ctx context.Context, m *api.Mirror) int64 {
	if !volume.IsReady(c.View(), m.Second.Node) {
		return 0
	}
	second, _ := c.askSecond(ctx, m, peerRequest{AsksRoom: true})
	return second.Largest
}

// largestCopy answers roomOfSecond.
func (k *Keeper) largestCopy(name string) int64 {
	room, err := k.Machine.Room()
	if err != nil || !isDirectoryName(name) {
		return 0
	}
	return k.Machine.Volume(name).Size() + max(room, 0)
}

// cramped describes a growth that has failed, for the primary's report.
func (c *localCopy) cramped(m *api.Mirror) volume.MirrorCramped {
	if c.Size() >= m.Mounted.Size {
		return volume.MirrorCramped{}
	}
	return volume.MirrorCramped{Size: c.Size(), Hostname: cmp.Or(c.primary.lacksRoom, m.Primary.Hostname)}
}
