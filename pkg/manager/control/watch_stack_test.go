package control

import (
	"testing"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
)

// A stream of statuses ends when its manager stops leading, also if no change or report arrives any more.
func TestWatchStackEndsWithTheLeadership(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	next := *s.Replica.Snapshot().Cluster
	next.LeaseTimeout = 10 * patience
	must(s.Replica.Commit(ctx, []api.Change{{Cluster: &next}}))
	err := s.Services.WatchStack(ctx, &api.StackRequest{Stack: "blog"}, func(*api.StackStatus) error { return s.Replica.Raft.(*consensus.Node).Shutdown() })
	if api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("the stream ended with %v", err)
	}
}
