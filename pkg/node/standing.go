package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// standing tells rpc.Security what the node knows of the cluster, so that the certificates of former members and of
// replaced authorities stop counting.
type standing struct {
	member atomic.Pointer[member] // nil while the node runs no agent
}

// state returns the newest state that the node has, or nil. A manager looks at its replica too, because its agent's
// view may lag. So the manager knows of a lock-out before it can send any later change.
func (s *standing) state() *api.Snapshot {
	m := s.member.Load()
	if m == nil {
		return nil
	}
	view, g := m.view(), m.manager.Load()
	if g == nil {
		return view
	}
	own := g.replica.LastKnown()
	if view != nil && view.Index > own.Index {
		return view
	}
	return own
}

// inGroup reports whether a node is in this manager's Raft group. It returns false on a worker.
func (s *standing) inGroup(node api.NodeID) bool {
	m := s.member.Load()
	if m == nil {
		return false
	}
	g := m.manager.Load()
	return g != nil && g.raft.Stats().Has(node)
}

// idleCheck is the interval at which a node looks for idle connections of peers that no longer count.
const idleCheck = time.Second

// closeRefused closes such connections until ctx ends.
func (m *member) closeRefused(ctx context.Context) error {
	defer m.standing.member.CompareAndSwap(m, nil)
	for wait.Sleep(ctx, idleCheck) {
		m.sec.CloseRefused()
	}
	return nil
}
