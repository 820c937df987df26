package mirrors

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// admission says what a join does with the copy that its node has.
type admission int

const (
	admitInPlace  admission = iota // the join changes the copy
	admitBeside                    // it fills a new image, and the whole one stays until the end
	admitInstead                   // it goes on with a new image, for which the previous one makes room
	refuseForRoom                  // another node may have room for the new copy
	refuseAsNewer                  // the copy has writes that the primary lacks, so its files must be kept
)

const (
	// hasNewerCopy is the refusal of refuseAsNewer.
	hasNewerCopy = "its copy has later writes than the primary's, and becomes a plain volume"
	// leaderPatience is the time in which the leader answers volume.KeepsWholeCopy with another node, if it has one.
	leaderPatience = 5 * time.Second
)

// invitation is what a node knows when a primary invites it.
type invitation struct {
	hasWholeCopy bool
	own, primary blockdev.Tokens // the primary's are zero if the join is to fill from nothing
	hasPrevious  bool            // an earlier join has put the whole copy aside
	hasRoom      bool            // for a new image beside the whole one
	isLastChoice bool            // the leader has no other node
}

// admit gives up a whole copy only for a short catch-up, or if no disk has room for a new one.
func (i invitation) admit() admission {
	switch {
	case i.hasPrevious && !i.hasRoom && i.isLastChoice:
		return admitInstead
	case i.hasPrevious && !i.hasRoom:
		return refuseForRoom
	case !i.hasWholeCopy, i.own.Match(i.primary):
		return admitInPlace
	case i.primary.Behind(i.own):
		return refuseAsNewer
	case i.hasRoom:
		return admitBeside
	case i.isLastChoice:
		return admitInPlace
	}
	return refuseForRoom
}

// beginJoin makes the node's copy ready for a join. The note says that it is not whole before the first write.
func (c *localCopy) beginJoin(ctx context.Context, m *api.Mirror, old api.MirrorCopy, req *peerRequest) error {
	if err := c.unmount(ctx, old); err != nil {
		return err
	}
	if err := c.stepDown(ctx, old); err != nil {
		return err
	}
	switch c.readInvitation(m, old, req).admit() {
	case refuseAsNewer:
		c.isNewer = true
		return errors.New(hasNewerCopy)
	case refuseForRoom:
		if c.refusedForRoom.IsZero() || !volume.HasFailed(m, c.Node) {
			c.refusedForRoom = time.Now()
		}
		return errors.New(volume.KeepsWholeCopy)
	case admitBeside:
		if err := c.KeepAside(); err != nil {
			return err
		}
	case admitInstead:
		if err := c.DropPrevious(); err != nil {
			return err
		}
	case admitInPlace:
		if old.Whole && c.Size() > 0 { // it stays whole if it cannot grow
			if err := c.Reserve(req.Size); err != nil {
				return err
			}
		}
	}
	c.refusedForRoom = time.Time{}
	if err := c.SetNote(api.MirrorCopy{ID: m.ID, Cluster: m.Cluster, Epoch: m.Epoch}); err != nil {
		return err
	}
	if err := c.Reserve(req.Size); err != nil {
		return err
	}
	return c.Copy.Start(ctx, blockdev.Config{Epoch: m.Epoch})
}

func (c *localCopy) readInvitation(m *api.Mirror, note api.MirrorCopy, req *peerRequest) invitation {
	free, _ := c.Machine.Free(c.Host.StateDir) // unknown counts as full
	hasWaited := !c.refusedForRoom.IsZero() && time.Since(c.refusedForRoom) > leaderPatience
	isWhole, needed := note.Whole && c.Size() > 0, req.Size
	if !isWhole { // the join goes on with this image
		needed -= c.Size()
	}
	return invitation{
		hasWholeCopy: isWhole,
		hasPrevious:  !isWhole && c.HasPrevious(),
		own:          c.Tokens(),
		primary:      req.Tokens,
		hasRoom:      needed <= 0 || free-reserve >= needed,
		isLastChoice: hasWaited && m.Next == c.Node && m.Faults[c.Node].Why == volume.KeepsWholeCopy,
	}
}
