package mirrors

import (
	"cmp"
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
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

// claimSize enlarges the image, and goes on alone. The next steps have the process grow, and join the second copy at the new size.
func (c *localCopy) claimSize(ctx context.Context, m *api.Mirror) error {
	c.enlarge(ctx, m)
	return c.claimMounted(ctx, m, m.MirrorSpec)
}

// mayRetryGrowth reports whether a mirror could not grow, and the next attempt is due.
func (c *localCopy) mayRetryGrowth(m *api.Mirror) bool {
	return m.Mounted == m.MirrorSpec && c.Size() < m.Size && time.Since(c.primary.triedToGrow) >= growthRetry
}

// enlarge gives the image the mirror's size, or else notes which node lacks the room.
func (c *localCopy) enlarge(ctx context.Context, m *api.Mirror) {
	if c.Size() >= m.Size {
		c.primary.lacksRoom = ""
		return
	}
	full := c.fullPartner(ctx, m)
	if full == "" {
		if err := c.Reserve(m.Size); err != nil {
			full = m.Primary.Hostname
			if full != c.primary.lacksRoom {
				c.Log.Warn("a mirror cannot grow", "volume", c.Name, "err", err)
			}
		}
	}
	c.primary.lacksRoom, c.primary.triedToGrow = full, time.Now()
}

// fullPartner returns the hostname of another node whose copy could not follow a growth, or "". A silent node counts
// only if it was full before: a volume that fills up must be able to grow while a node is away.
func (c *localCopy) fullPartner(ctx context.Context, m *api.Mirror) string {
	var second peerResponse
	if volume.IsReady(c.View(), m.Second.Node) {
		second, _ = c.askSecond(ctx, m, peerRequest{AsksRoom: true})
	}
	if second.Largest != nil {
		if *second.Largest < m.Size {
			return m.Second.Hostname
		}
		return ""
	}
	wasFull := c.lastFull(m)
	for _, n := range c.View().Nodes {
		if n.Hostname == wasFull && n.ID != c.Node {
			return wasFull
		}
	}
	return ""
}

// lastFull returns the hostname of the node that has lacked room at the last attempt, also that of an earlier primary or daemon.
func (c *localCopy) lastFull(m *api.Mirror) string {
	return cmp.Or(c.primary.lacksRoom, volume.StatusOf(c.View(), m).Cramped.Hostname)
}

// largestCopy returns the size to which the node's copy of a volume could grow; nil if that is unknown.
// If several mirrors wait for the same room, they get it in the order of their names.
func (k *Keeper) largestCopy(name string) *int64 {
	view := k.View()
	room, err := k.Machine.Room()
	if err != nil || view == nil || !isDirectoryName(name) {
		return nil
	}
	all, _ := api.Mirrors.All(view) // the steps report the error
	for _, m := range api.Sorted(all) {
		isHere := m.Primary.Node == k.Node || m.Second.Node == k.Node
		if !isHere || m.Volume >= name {
			continue
		}
		if need := m.Size - k.Machine.Volume(m.Volume).Size(); need > 0 && need <= room {
			room -= need
		}
	}
	return new(k.Machine.Volume(name).Size() + max(room, 0))
}

// cramped describes a growth that waits for room.
func (c *localCopy) cramped(m *api.Mirror) volume.MirrorCramped {
	if c.Size() >= m.Mounted.Size {
		return volume.MirrorCramped{}
	}
	return volume.MirrorCramped{Size: c.Size(), Hostname: cmp.Or(c.lastFull(m), m.Primary.Hostname)}
}
