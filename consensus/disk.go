package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// hashicorp/raft does not handle two disk failures. In both, the node is suspended: its
// connections are closed, so that the other managers continue without it.
//
//   - The leader's disk hangs. Raft keeps sending heartbeats while it waits for the log, so
//     followers would wait forever for a leader that cannot write. See stall.go.
//   - Raft deletes the end of the log without storing a replacement, because the disk is
//     full, or because an installed snapshot is older than the log. Raft still counts the
//     deleted entries as its newest: it refuses new entries, and could win an election.
//     Raft is therefore restarted, and reads the log again.
//
// A third failure needs no suspension: a disk that stores nothing for a long time. See fault.go.

var errSuspended = errors.New("the disk of this manager does not accept the raft log")

// disk is the log store that Raft uses.
type disk struct {
	*sealedLog
	node      *Node
	limit     atomic.Int64 // the time after which a write is late, in nanoseconds
	hung      atomic.Int32 // writes in progress that have suspended the node
	truncated atomic.Bool  // the log's end was deleted, and nothing stored since
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft delete the whole log when it
// installs a snapshot; otherwise uncommitted entries could remain before a gap.
func (d *disk) IsMonotonic() bool { return true }

func (d *disk) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

func (d *disk) StoreLogs(logs []*raft.Log) error {
	size := 0
	for _, log := range logs {
		size += len(log.Data)
	}
	err := d.watch(size, func() error { return d.sealedLog.StoreLogs(logs) })
	if err != nil {
		d.node.failed(err, func() error { return d.tryWrite(size + retryMargin) })
		if d.truncated.Load() {
			d.node.restartAfter(fmt.Errorf("the end of the log was deleted and not replaced: %w", err))
		}
		return err
	}
	d.node.stored()
	d.truncated.Store(false)
	d.node.grown(uint64(size))
	return nil
}

func (d *disk) DeleteRange(first, last uint64) error {
	return d.watch(0, func() error {
		begin, err := d.boltLog.FirstIndex()
		if err != nil {
			return err
		}
		end, err := d.boltLog.LastIndex()
		if err != nil {
			return err
		}
		if err := d.boltLog.DeleteRange(first, last); err != nil || last < end {
			return err
		}
		d.truncated.Store(true)
		if snapshot, _ := d.node.files.lastSnapshot(); first <= begin && snapshot < end {
			d.node.restartAfter(fmt.Errorf("the log was replaced by a snapshot of entry %d", snapshot))
		}
		return nil
	})
}

func (d *disk) Set(key, value []byte) error {
	return d.watch(0, func() error { return d.boltLog.Set(key, value) })
}

// SetUint64 does not store an unchanged term. Raft stores it whenever a candidate hears from its leader again,
// and panics if that fails.
func (d *disk) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, currentTerm) {
		if term, err := d.GetUint64(key); err == nil && term == value {
			return nil
		}
	}
	return d.watch(0, func() error { return d.boltLog.SetUint64(key, value) })
}

func (n *Node) suspend() {
	n.suspended.Store(true)
	n.cfg.Transport.disconnect()
	n.changed.Wake()
}

// resume ends a suspension. Raft may still consider itself the leader until it hears from
// the new one.
func (n *Node) resume() {
	if n.isClosing() || !n.suspended.Load() {
		return
	}
	n.cfg.Transport.connect()
	n.suspended.Store(false)
	n.changed.Wake()
	go n.cfg.Log.Warn("the disk accepts the raft log again")
}

// restartAfter suspends the node and restarts Raft in the background: it is called by Raft,
// which can be stopped only after the call.
func (n *Node) restartAfter(cause error) {
	if n.suspended.Load() {
		return
	}
	n.suspend()
	go func() {
		n.cfg.Log.Warn("restarting raft", "cause", cause)
		for !n.isClosing() {
			err := n.restart(n.ElectionTimeout())
			if err == nil {
				return
			}
			n.cfg.Log.Error("cannot restart raft", "err", err)
			select {
			case <-n.closing:
			case <-time.After(restartDelay):
			}
		}
	}()
}

// Suspended reports whether the node is out of touch with its group because its disk does
// not accept the log. A suspended node knows no leader.
func (n *Node) Suspended() bool {
	if n.suspended.Load() {
		return true
	}
	if n.fault() == "" {
		return false
	}
	// While Raft waits for the disk, it notices the loss of neither its quorum nor its leader.
	r := n.raft.Load()
	return r.State() == raft.Leader || time.Since(r.LastContact()) > time.Duration(n.disk.limit.Load())
}
