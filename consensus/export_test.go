package consensus

import (
	"context"
	"net"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"github.com/orch-dev/orch/pkg/api"
)

// ErrSuspended is the cause when a leader with a hanging disk does not know a write's outcome.
var ErrSuspended = errSuspended

// HungAfter is the earliest time at which a small write suspends a leader.
const HungAfter = lateAfter + (probeRounds-1)*probePause

// KeepBytes is the size of the newest entries that the log keeps.
const KeepBytes = keepBytes

// RPCTimeout limits the exchange of a small message.
const RPCTimeout = rpcTimeout

// Tune has Raft's configuration changed by tune.
func (c *Config) Tune(tune func(*raft.Config)) { c.tune = tune }

// KeepBytes replaces the constant of that name.
func (c *Config) KeepBytes(bytes uint64) { c.keepBytes = bytes }

// BeforeWrite makes each write to the disk wait for delay.
func (c *Config) BeforeWrite(delay func()) { c.beforeWrite = delay }

// CopyPlain copies the unencrypted log in dir to another store.
func CopyPlain(dir string, to interface {
	raft.LogStore
	raft.StableStore
}) error {
	from, err := openBolt(logFile(dir))
	if err != nil {
		return err
	}
	defer from.Close()
	last, err := from.LastIndex()
	if err != nil {
		return err
	}
	for i := uint64(1); i <= last; i++ {
		var entry raft.Log
		if err := from.GetLog(i, &entry); err != nil {
			return err
		}
		if err := to.StoreLog(&entry); err != nil {
			return err
		}
	}
	for _, key := range [][]byte{currentTerm, lastVoteTerm} {
		n, err := from.GetUint64(key)
		if err != nil {
			return err
		}
		if err := to.SetUint64(key, n); err != nil {
			return err
		}
	}
	return nil
}

// OnDial wraps each new outgoing connection.
func (l *StreamLayer) OnDial(wrap func(net.Conn) net.Conn) {
	dial := l.dial
	l.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
}

// FirstEntry returns the index of the first entry in the node's log.
func (n *Node) FirstEntry() (api.Index, error) {
	first, err := n.disk.FirstIndex()
	return api.Index(first), err
}

// LogBytes returns how much of the log's file has ever been used.
func (n *Node) LogBytes() (size int64) {
	_ = n.disk.db.View(func(tx *bolt.Tx) error { size = tx.Size(); return nil })
	return size
}

// CutOff disconnects the node's Raft from all others.
func (n *Node) CutOff() { n.cfg.Transport.disconnect() }

// HangDisk simulates a write to the node's log that takes until the channel is closed.
func (n *Node) HangDisk(until <-chan struct{}) {
	_ = n.disk.watch(0, func() error { <-until; return nil })
}

// BreakConnections closes all current connections of the node's Raft.
func (n *Node) BreakConnections() {
	n.CutOff()
	n.cfg.Transport.connect()
}

// FillDisk simulates a full disk, or ends the simulation.
func (n *Node) FillDisk(full bool) error {
	tx, err := n.disk.db.Begin(true) // writers read MaxSize
	if err != nil {
		return err
	}
	if n.disk.db.MaxSize = 0; full {
		n.disk.db.MaxSize = 1
	}
	return tx.Rollback()
}
