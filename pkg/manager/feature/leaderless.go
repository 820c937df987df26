package feature

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// leaderlessLimit is how long a stream goes on without a leader, unless elections may take longer.
const leaderlessLimit = 3 * time.Second

// HasLeader reports whether this manager knows a leader, which may be itself.
func (m *Manager) HasLeader() bool {
	_, _, known := m.Replica.Raft.Leader()
	return known
}

// UntilCutOff returns a context that ends when this manager has had no leader for longer than an election takes.
// Its cause is then an error with api.CodeUnavailable. A stream that waits for changes needs it: a manager that is
// cut off receives none, and its caller should ask another one.
func (m *Manager) UntilCutOff(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	raft := m.Replica.Raft
	go wait.Until(ctx, raft.Changed, func() bool {
		election, stop := context.WithTimeout(ctx, max(leaderlessLimit, 5*raft.ElectionTimeout()))
		defer stop()
		if _, _, err := raft.WaitLeader(election); err != nil {
			cancel(CutOff())
		}
		return ctx.Err() != nil
	})
	return ctx, func() { cancel(nil) }
}

// CutOff is the error of a manager that cannot serve a stream because it has no leader.
func CutOff() error {
	return api.Errorf(api.CodeUnavailable, "no quorum: this manager has no leader, and may be cut off from the others; `orch top` names the missing ones")
}
