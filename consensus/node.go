// Package consensus is a manager's Raft node: a replicated log that survives
// crashes and feeds its entries, in order, to a state machine.
//
// Raft is hashicorp/raft. This package stores its log (encrypted), carries its
// messages over the daemon's own port, and translates its errors. Package store
// interprets the entries.
package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Config configures a node.
type Config struct {
	ID api.NodeID
	// Dir holds the log, the vote and the snapshots. Only one node may use it.
	Dir       string
	Transport *StreamLayer
	FSM       FSM
	Log       *slog.Logger
	// Keys encrypt the log and the snapshots in Dir. New rewrites data that is in plain text or
	// under an older key. Nil: no encryption.
	Keys *seal.Ring

	// ElectionTimeout is the silence after which a follower starts an election. Each
	// wait is drawn from [ElectionTimeout, 2*ElectionTimeout]. A leader without contact
	// to a quorum steps down after 4/5 of it. Zero: api.DefaultElectionTimeout.
	ElectionTimeout time.Duration

	// ProbeDisk has another manager write to its disk, and returns when the data is synced. A leader
	// whose own write is late calls it. Nil: the leader always waits for its disk.
	ProbeDisk func(context.Context, Peer) error

	// Set by tests: changes to Raft's configuration, the value of keepBytes, and a delay of each write to the disk.
	tune        func(*raft.Config)
	keepBytes   uint64
	beforeWrite func()
}

const (
	// Raft tells followers of a commit after one to two commitIntervals, unless another entry
	// does so before: see announcer.
	commitInterval = 500 * time.Millisecond
	// rpcTimeout limits one exchange with a peer, and grows with its size: see slowestLink. Dead
	// connections end sooner: see rpc.DialRaft.
	rpcTimeout = 10 * time.Second
	// Raft takes a snapshot after snapshotEvery new entries, and checks their number every one
	// to two snapshotIntervals. A starting node applies the entries after its snapshot, about
	// ten thousand a second, before it votes.
	snapshotEvery    = 2048
	snapshotInterval = 10 * time.Second
	// snapshotsKept is the number of snapshots on disk: the newest, and a spare one.
	snapshotsKept = 2
	// restartDelay is the pause between attempts to restart Raft on a disk with errors.
	restartDelay = time.Second
)

// Node is one manager of the Raft group. All methods are safe for concurrent use.
type Node struct {
	cfg   Config
	log   raftLogger
	files *files
	disk  *disk
	fsm   *fsm

	// proposing is held shared by each proposal. Leadership transfers and restarts of Raft
	// hold it exclusively.
	proposing sync.RWMutex
	raft      atomic.Pointer[raft.Raft]
	timeout   time.Duration // Raft's election timeout

	// suspended: the disk does not accept the log, and the node is disconnected.
	suspended  atomic.Bool
	health     health
	answers    answers
	logBytes   atomic.Uint64 // an estimate of the log's size: see ceiling.go
	shortening sync.Mutex    // held during shorten
	announcer  announcer
	changed    wait.Signal // see Changed

	closing  chan struct{} // closed when Shutdown begins
	shutdown sync.Once
	err      error // of shutdown
}

// New opens the state in cfg.Dir, restores the newest snapshot into cfg.FSM and starts
// Raft. A node without state waits for Bootstrap, or for a leader to add it. The caller
// ends the node with Shutdown.
func New(cfg Config) (*Node, error) {
	if cfg.ID == "" {
		return nil, errors.New("start raft: no node ID")
	}
	cfg.ElectionTimeout = cmp.Or(cfg.ElectionTimeout, api.DefaultElectionTimeout)
	cfg.keepBytes = cmp.Or(cfg.keepBytes, keepBytes)
	log := newRaftLogger(cfg.Log)
	files, err := openFiles(cfg.Dir, cfg.Keys, log)
	if err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, log: log, files: files, closing: make(chan struct{})}
	n.fsm = &fsm{FSM: cfg.FSM, halted: make(chan struct{}), closing: n.closing}
	n.disk = &disk{sealedLog: files.log(), node: n}
	n.logBytes.Store(2 * cfg.keepBytes) // unknown: the first write measures it
	if err := n.open(cfg.ElectionTimeout, false); err != nil {
		return nil, errors.Join(err, cfg.Transport.Close(), files.Close())
	}
	return n, nil
}

// open starts Raft on the node's files. If the state machine is current, the newest
// snapshot is not restored into it.
func (n *Node) open(timeout time.Duration, current bool) error {
	conf := n.raftConfig(timeout)
	conf.NoSnapshotRestoreOnStart = current
	n.disk.limit.Store(int64(max(lateAfter, lateTimeouts*timeout)))
	n.disk.truncated.Store(false) // Raft reads the log again
	trans := abstain(n, raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:  conf.Logger.Named("transport"),
		Stream:  n.cfg.Transport.open(),
		MaxPool: 3,
		Timeout: rpcTimeout,
		// No pipelining. It can deadlock when a follower refuses entries, as with a full disk: the follower then
		// gets only heartbeats until the leader changes (https://github.com/hashicorp/raft/issues/612).
		MaxRPCsInFlight: 1,
	}))
	r, err := n.newRaft(conf, trans)
	if err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	n.observe(r)
	n.raft.Store(r)
	n.timeout = timeout
	n.suspended.Store(false)
	n.changed.Wake()
	return nil
}

// newRaft starts Raft. If Raft cannot read the log, it returns an error or panics with one.
func (n *Node) newRaft(conf *raft.Config, trans raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		switch unreadable := recover().(type) {
		case nil:
		default:
			panic(unreadable)
		case error:
			err = unreadable
		}
		if err != nil && n.fsm.err() != nil {
			err = n.fsm.err()
		} else if err != nil {
			err = fmt.Errorf("the log in %s is damaged (%w): %s", n.cfg.Dir, err, damagedAdvice)
		}
	}()
	if n.fsm.newest, err = n.disk.LastIndex(); err != nil {
		return nil, err
	}
	return raft.NewRaft(conf, n.fsm, n.disk, n.disk, watchedSnapshots{n.files.snapshots, n}, trans)
}

func (n *Node) raftConfig(timeout time.Duration) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(n.cfg.ID)
	conf.Logger = n.log
	conf.HeartbeatTimeout = timeout
	conf.ElectionTimeout = timeout
	conf.LeaderLeaseTimeout = timeout * 4 / 5
	conf.CommitTimeout = commitInterval
	// A removed manager stays a silent follower until its daemon ends it.
	conf.ShutdownOnRemove = false
	conf.NoLegacyTelemetry = true
	conf.SnapshotInterval = snapshotInterval
	conf.SnapshotThreshold = snapshotEvery
	if n.cfg.tune != nil {
		n.cfg.tune(conf)
	}
	return conf
}

// AwaitHalt returns an *api.NewerFormatError when the node meets an entry or a snapshot of a newer
// format, or nil when ctx ends. After the error the node applies nothing, and the caller shuts it down.
func (n *Node) AwaitHalt(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-n.fsm.halted:
		return n.fsm.err()
	}
}

// ElectionTimeout returns the node's current election timeout.
func (n *Node) ElectionTimeout() time.Duration {
	n.proposing.RLock()
	defer n.proposing.RUnlock()
	return n.timeout
}

// Retime restarts Raft with another election timeout. It waits for proposals in progress.
// A leader transfers leadership first, if another manager can lead.
func (n *Node) Retime(timeout time.Duration) error {
	timeout = cmp.Or(timeout, api.DefaultElectionTimeout)
	if timeout == n.ElectionTimeout() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
	defer cancel()
	if err := n.TransferLeadership(ctx); err != nil {
		n.cfg.Log.Debug("restart raft without a leadership transfer", "err", err)
	}
	if err := n.restart(timeout); err != nil {
		return fmt.Errorf("set the election timeout to %v: %w", timeout, err)
	}
	n.cfg.Log.Info("changed the election timeout of raft", "timeout", timeout)
	return nil
}

// restart stops Raft and starts it again from the node's files.
func (n *Node) restart(timeout time.Duration) error {
	n.proposing.Lock()
	defer n.proposing.Unlock()
	if n.isClosing() {
		return nil
	}
	if err := n.stop(); err != nil {
		return err
	}
	return n.open(timeout, true)
}

// stop stops Raft. Its files stay open.
func (n *Node) stop() error {
	stopped := n.raft.Load().Shutdown()
	n.cfg.Transport.disconnect() // Raft waits for its calls, also to dead nodes
	if err := stopped.Error(); err != nil {
		return fmt.Errorf("stop raft: %w", err)
	}
	return nil
}

func (n *Node) isClosing() bool {
	select {
	case <-n.closing:
		return true
	default:
		return false
	}
}

// Shutdown stops the node and closes its files. It notifies no other manager; a leader
// calls TransferLeadership first. Later calls return the first call's result.
func (n *Node) Shutdown() error {
	n.shutdown.Do(func() {
		close(n.closing)
		n.proposing.Lock()
		defer n.proposing.Unlock()
		n.err = errors.Join(n.stop(), n.cfg.Transport.Close(), n.files.Close())
	})
	return n.err
}
