package control

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// farewell is how long a manager keeps answering after it transferred leadership. Until
// the other managers know the new leader, they forward calls to this one, and need its
// refusal to try another.
const farewell = 300 * time.Millisecond

// HandOver transfers leadership, if this manager is the leader, and waits until all calls
// in progress are answered. Stopping the manager then loses no call.
func (s *Server) HandOver(ctx context.Context) error {
	var err error
	if s.Replica.Raft.IsLeader() && len(find.ManagersBut(s.Replica.Snapshot(), s.Node)) > 0 {
		err = s.Replica.Raft.TransferLeadership(ctx)
		defer wait.Sleep(ctx, farewell)
	}
	select {
	case <-s.finish():
		return err
	case <-ctx.Done():
		return errors.Join(err, ctx.Err())
	}
}

// refuseCalls locks s.calls for good, so that new calls are refused. The channel is closed
// once no call is in progress.
func (s *Server) refuseCalls() <-chan struct{} {
	answered := make(chan struct{})
	go func() {
		s.calls.Lock()
		close(answered)
	}()
	return answered
}
