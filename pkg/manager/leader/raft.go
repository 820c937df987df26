package leader

import (
	"context"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
)

// Raft is what a running manager needs of its group. *consensus.Node implements and describes it.
type Raft interface {
	Leads() (term uint64)
	IsLeader() bool
	Term() uint64
	Leader() (id api.NodeID, addr string, ok bool)
	WaitLeader(context.Context) (id api.NodeID, addr string, err error)
	Changed() <-chan struct{}
	Suspended() bool
	ClockAhead() time.Duration
	ElectionTimeout() time.Duration
	Stats() consensus.Stats

	Propose(ctx context.Context, data []byte) (api.Index, any, error)
	Barrier(context.Context) error
	VerifyLeader(context.Context) error

	AddToGroup(ctx context.Context, id api.NodeID, addr string) error
	Promote(ctx context.Context, id api.NodeID, addr string) error
	RemoveFromGroup(context.Context, api.NodeID) error
	TransferLeadership(context.Context) error

	HasApplied() bool
	Replay(into consensus.FSM) (consensus.Replayed, error)
	Keeps(consensus.Replayed) bool
}
