package backups

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// unlockTick is how often the leader looks for nodes that may have left a lock.
const unlockTick = 5 * time.Second

// lockChecks has the checks of this term that the nodes have answered, each with the store's last failure before it.
type lockChecks map[lockCheck]time.Time

type lockCheck struct {
	store string
	node  api.NodeID
}

// freeLocks has the nodes remove their dead locks, until ctx ends. Only a lock's own node can prove that its process
// has ended: a node that is cut off may still work on the store.
func (s *server) freeLocks(ctx context.Context) {
	done := lockChecks{}
	for wait.Sleep(ctx, unlockTick) {
		s.checkLocks(ctx, done)
	}
}

// checkLocks has each ready node check each store: once in a term, after the node's return, and after each failure of
// the leader's work on the store. A node that does not answer is asked again.
func (s *server) checkLocks(ctx context.Context, done lockChecks) {
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil || mayWriteStores(snap) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeCheckTime)
	defer cancel()
	maps.DeleteFunc(done, func(c lockCheck, _ time.Time) bool { return !volume.IsReady(snap, c.node) })
	stores, _ := storeRecords.All(snap) // an unreadable record fails the backups themselves
	before := maps.Clone(done)
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, st := range api.Sorted(stores) {
		failed := st.lastFailure()
		users := sync.OnceValue(func() map[api.NodeID]bool { return newCatalog(snap).nodesBackingUpTo(st.Access.Name) })
		for _, n := range find.ReadyNodes(snap, find.AnyNode) {
			check := lockCheck{st.Access.Name, n.ID}
			if last, has := before[check]; has && !failed.After(last) {
				continue
			}
			hasWork := users()[n.ID]
			asked.Go(func() {
				if hasWork || n.Role == api.RoleManager {
					if err := s.checkOnNode(ctx, snap, st, n, hasWork); isUnanswered(err) {
						return
					}
				}
				mu.Lock()
				defer mu.Unlock()
				done[check] = failed
			})
		}
	}
	asked.Wait()
}

// isUnanswered reports whether a call has failed because its node is away or still starts.
func isUnanswered(err error) bool {
	return err != nil && (!errors.As(err, new(*api.Error)) || api.CodeOf(err) == api.CodeUnavailable)
}

// lastFailure returns when the leader last failed to save the state in the store, or to prune it.
func (st *store) lastFailure() time.Time {
	if st.Prune.Failed.After(st.State.Failed) {
		return st.Prune.Failed
	}
	return st.State.Failed
}
