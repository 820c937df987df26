package backups

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestNodesAreAskedForDeadLocks(t *testing.T) {
	t.Parallel()
	s, ctx, done := newLeader(t, "c"), t.Context(), lockChecks{}
	nodes, _ := addNodes(t, s)
	asks := func(when string, want int) {
		t.Helper()
		nodes.logins = nil
		if s.checkLocks(ctx, done); len(nodes.logins) != want {
			t.Errorf("%s: asked %q, want %d nodes", when, nodes.logins, want)
		}
	}
	st := &store{Access: api.StoreAccess{Name: "s"}}
	save := func() { checked(s.Replica.Commit(ctx, checked(storeRecords.Put(s.Replica.Snapshot(), "s", st))(t)))(t) }
	set := func(state api.NodeState) {
		n := *s.Replica.Snapshot().Nodes["n1"]
		n.State = state
		checked(s.Replica.Commit(ctx, []api.Change{{Node: &n}}))(t)
	}
	save()
	asks("in a new term, with a worker that has no work", 1)
	asks("without news", 0)
	set(api.NodeDown)
	asks("while the node is down", 0)
	set(api.NodeReady)
	asks("after its return", 1)
	st.Prune.Failed = s.Timestamp()
	save()
	asks("after a failure", 1)
	asks("after the same failure", 0)
}
