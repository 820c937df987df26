package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// A leader whose write is late gives way only if the other managers can do better. Managers often
// share a disk or a storage server. An election would then only add writes to the ones that wait.

const (
	// A write is late after lateAfter, or after lateTimeouts election timeouts if that is longer.
	// It gets a second more for each slowestDisk bytes.
	lateAfter    = 1500 * time.Millisecond
	lateTimeouts = 2
	slowestDisk  = 4 << 20
	// The other managers must pass probeRounds probes in a row, probePause apart. One probe proves
	// nothing: when a shared disk continues, the probe may end just before the leader's write.
	probeRounds = 2
	probePause  = time.Second
)

// watch runs a write. It suspends a leader for the rest of a write that hangs.
func (d *disk) watch(size int, write func() error) error {
	began := time.Now()
	writing, written := context.WithCancel(context.Background())
	suspended := make(chan bool, 1)
	timer := time.AfterFunc(time.Duration(d.limit.Load())+time.Duration(size)*time.Second/slowestDisk, func() {
		giveWay := d.node.awaitBetterDisks(writing, began)
		if giveWay {
			d.hung.Add(1)
			d.node.suspend()
			go d.node.cfg.Log.Error("the disk does not accept the raft log: another manager will lead", "for", time.Since(began), "dir", d.node.cfg.Dir)
		}
		suspended <- giveWay
	})
	err := d.node.timed(size, func() error {
		if delay := d.node.cfg.beforeWrite; delay != nil {
			delay()
		}
		return write()
	})
	written()
	if !timer.Stop() && <-suspended && d.hung.Add(-1) == 0 {
		d.node.resume()
	}
	return err
}

// awaitBetterDisks returns true when this node leads and the other managers should continue without it.
// It returns false when the write has ended, or if this node does not lead.
func (n *Node) awaitBetterDisks(writing context.Context, began time.Time) bool {
	r := n.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	// The log may be on the same disk, and hang as well.
	go n.cfg.Log.Warn("the disk does not accept the raft log: writes wait for it", "for", time.Since(began), "dir", n.cfg.Dir)
	for passed := 0; writing.Err() == nil && r.State() == raft.Leader; {
		// The limit grows, so that even slow disks replace a dead one in the end.
		passed++
		if !n.othersWrite(writing, time.Since(began)/2) {
			passed = 0
		}
		if passed == probeRounds {
			return writing.Err() == nil
		}
		wait.Sleep(writing, probePause)
	}
	return false
}

// othersWrite reports whether a quorum without this node writes to its disks within the limit.
func (n *Node) othersWrite(ctx context.Context, limit time.Duration) bool {
	voters := slices.DeleteFunc(n.Stats().Peers, func(p Peer) bool { return !p.Voter })
	missing := len(voters)/2 + 1
	others := slices.DeleteFunc(voters, func(p Peer) bool { return p.ID == n.cfg.ID })
	if len(others) < missing || n.cfg.ProbeDisk == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	wrote := make(chan struct{}, len(others))
	for _, peer := range others {
		go func() {
			if n.cfg.ProbeDisk(ctx, peer) == nil {
				wrote <- struct{}{}
			}
		}()
	}
	for range missing {
		select {
		case <-wrote:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
