package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/tests/released"
)

// slowAlone is a worker that needs longer for its own description than the managers may be silent.
type slowAlone struct{ alone }

func (s slowAlone) describeSelf(ctx context.Context) *api.Node {
	wait.Sleep(ctx, enrollTimeout+time.Second)
	return s.alone.describeSelf(ctx)
}

// A manager that continues alone waits for nobody, so its own slowness is no lack of a quorum.
func TestSlowManagerRecovers(t *testing.T) {
	t.Parallel()
	n := testNode(t, released.Unpack(t, "state-1753c63"))
	g := &manager{base: n.base, parts: n.sub(), self: n.id.Get().Self, worker: slowAlone{alone{n}}, replica: openReleased(t, n, ""), tracker: leader.NewTracker()}
	g.raft = g.replica.Raft.(*consensus.Node)
	defer g.parts.stop()
	if _, err := g.recover(t.Context(), &api.RecoverRequest{Force: true}); err != nil {
		t.Error(err)
	}
}

func TestWhyNoVote(t *testing.T) {
	const never = 1000 * time.Hour
	for _, tt := range []struct {
		name            string
		waited, silence time.Duration
		want            string
	}{
		{"the first call may still come", 14 * time.Second, never, "<nil>"},
		{"no leader calls", 16 * time.Second, never, "can the managers reach 10.0.0.2:2377?"},
		{"the node stores a large state", 5 * time.Minute, time.Second, "<nil>"},
		{"the leader falls silent meanwhile", 5 * time.Minute, 16 * time.Second, "no leader has called for 15s"},
		{"the disk hangs", 11 * time.Minute, time.Second, "although a leader calls"},
	} {
		if got := fmt.Sprint(whyNoVote(tt.waited, tt.silence, false, "10.0.0.2:2377")); !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s, want %q", tt.name, got, tt.want)
		}
	}
}
