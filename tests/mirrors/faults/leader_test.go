package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/control/agents"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

const (
	// downAfter is for how long the leader waits for a silent node.
	downAfter = 700 * time.Millisecond
	// plannerLead sets the planner's clock ahead. So it avoids a failed node for 10 seconds, not 10 minutes.
	plannerLead = 10*time.Minute - 10*time.Second
)

// waits lets a node keep its copy through the short faults, and lose it in those that last until the mirror has healed.
var waits = mirrors.Waits{Planned: 5 * time.Second, Unplanned: 3 * time.Second, Failing: 2 * downAfter}

// leader stands for Raft and the managers.
type leader struct {
	w      *world
	absent atomic.Bool
	flaky  atomic.Bool // proposals and verdicts get lost or come late, and views lag
	// losesEnd: the verdict on the next End is lost.
	losesEnd atomic.Bool

	mu   sync.Mutex // for changes of snap
	snap atomic.Pointer[api.Snapshot]
}

func (l *leader) record() *api.Mirror {
	m, _ := api.Mirrors.Get(l.snap.Load(), volumeName)
	return m
}

func (l *leader) commit(plan func(*api.Snapshot) []api.Change) *api.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, snap := l.record(), l.snap.Load()
	snap = store.After(snap, plan(snap))
	l.snap.Store(snap)
	if m := l.record(); before == nil || describe(m) != describe(before) {
		l.w.logf("record: %s", describe(m))
	}
	return snap
}

func (l *leader) editRecord(edit func(*api.Mirror)) {
	l.commit(func(snap *api.Snapshot) []api.Change {
		m := l.record()
		edit(m)
		put, _ := api.Mirrors.Put(snap, volumeName, m)
		return put
	})
}

func (l *leader) editNode(id api.NodeID, edit func(*api.Node)) {
	l.commit(func(snap *api.Snapshot) []api.Change {
		n := *snap.Nodes[id]
		edit(&n)
		l.w.logf("node %s is %s and %s", id, n.State, n.Availability)
		return []api.Change{{Node: &n}}
	})
}

// run marks nodes as down or ready, and plans.
func (l *leader) run(ctx context.Context) {
	heard := map[*machine]time.Time{}
	wait.Poll(ctx, 20*time.Millisecond, func() bool {
		for _, m := range l.w.machines {
			if m.reachesLeader() || l.absent.Load() {
				heard[m] = time.Now()
			}
			switch ready := volume.IsReady(l.snap.Load(), m.id); {
			case l.absent.Load():
			case ready && time.Since(heard[m]) > downAfter:
				l.editNode(m.id, func(n *api.Node) { n.State = api.NodeDown })
			case !ready && m.reachesLeader():
				l.editNode(m.id, func(n *api.Node) { n.State = api.NodeReady })
			}
		}
		if !l.absent.Load() {
			l.commit(func(snap *api.Snapshot) []api.Change {
				changes, _ := waits.Plan(snap, time.Now().Add(plannerLead), func() string { return fmt.Sprint("mirror", snap.Index) })
				return changes
			})
		}
		return false
	})
}

var errNoLeader = errors.New("no leader answers")

func (l *leader) judge(p *volume.Proposal) (_ *volume.Verdict, err error) {
	if l.absent.Load() {
		return nil, errNoLeader
	}
	var verdict volume.Verdict
	snap := l.commit(func(snap *api.Snapshot) (changes []api.Change) {
		if verdict, changes, err = mirrors.Judge(snap, p, time.Now()); p.Kind != volume.Report {
			l.w.logf("%s proposes %s in epoch %d %s; refusal: %q", p.Node, p.Kind, p.Epoch, p.Why, verdict.Refusal)
		}
		return changes
	})
	verdict.Version = snap.Version()
	return &verdict, err
}

func (l *leader) propose(ctx context.Context, from *machine, p *volume.Proposal) (*volume.Verdict, error) {
	if !from.reachesLeader() || ctx.Err() != nil {
		return nil, errNoLeader
	}
	if p.Kind == volume.End && l.losesEnd.CompareAndSwap(true, false) {
		l.judge(p)
		return nil, errNoLeader
	}
	if !l.flaky.Load() {
		return l.judge(p)
	}
	switch rand.N(12) {
	case 0: // the proposal is lost
	case 1: // the verdict is lost
		l.judge(p)
	case 2: // the proposal comes after its sender has given up
		l.w.background.Go(func() {
			if wait.Sleep(l.w.ctx, rand.N(3*time.Second)) {
				l.judge(p)
			}
		})
	case 3: // the verdict comes late
		if verdict, err := l.judge(p); wait.Sleep(ctx, rand.N(time.Second)) {
			return verdict, err
		}
	default:
		return l.judge(p)
	}
	return nil, errNoLeader
}

// inform keeps a node's view up to date.
func (l *leader) inform(ctx context.Context, to *machine, view *atomic.Pointer[api.Snapshot], changed *wait.Signal) {
	var sent *api.Snapshot
	wait.Poll(ctx, 10*time.Millisecond, func() bool {
		if snap := l.snap.Load(); snap != sent && to.reachesLeader() && !l.absent.Load() {
			if l.flaky.Load() && rand.N(4) == 0 {
				wait.Sleep(ctx, rand.N(500*time.Millisecond))
			}
			sent = snap
			view.Store(viewOf(snap))
			changed.Wake()
		}
		return false
	})
}

// viewOf hides the fields of nodes that a real manager does not send.
func viewOf(snap *api.Snapshot) *api.Snapshot {
	var changes []api.Change
	for _, n := range snap.Nodes {
		changes = append(changes, api.Change{Node: agents.NodeView(n)})
	}
	return snap.With(changes)
}
