package agent

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// received is the state that a stream has brought.
type received struct {
	state   *api.Snapshot
	program string // see api.StateUpdate
}

func (r received) with(u *api.StateUpdate) received {
	if u.Reset {
		r = received{&api.Snapshot{}, u.Program}
	}
	next := *r.state.With(u.Changes)
	next.Index = u.Index
	return received{&next, r.program}
}

// followManagers keeps the view up to date, and never replaces it by an older state. A
// manager that lags, or has just restarted, may send a state in which this node's tasks do
// not exist yet. So the view must be at least as new as the leader's answer to the first
// report. A restored cluster has a higher epoch, which makes all its states newer.
//
// Each stream continues from the view. The manager decides whether it has to send the whole state.
func (a *Agent) followManagers(ctx context.Context) {
	oldest, _ := a.newest.Await(ctx, func(v api.Version) bool { return v != api.Version{} })
	accepted := received{state: &api.Snapshot{}}
	var lost failure
	for ctx.Err() == nil {
		stream, opened, isFirst := accepted, a.Now(), true
		a.switchCost.Set(downloadPatience)
		req := api.StreamStateRequest{Node: a.Node, Have: accepted.state.Version(), Program: accepted.program}
		err := a.Managers.StreamState(ctx, req, func(u *api.StateUpdate) error {
			lost.isNew(nil)
			if isFirst {
				isFirst = false
				a.switchCost.Set(min(a.Now().Sub(opened), downloadPatience))
			}
			stream = stream.with(u)
			if err := a.checkFirstView(stream.state); err != nil {
				return err
			}
			if v := stream.state.Version(); v.Compare(oldest) >= 0 && v.Compare(accepted.state.Version()) >= 0 {
				accepted = stream
				a.view.Set(accepted.state)
				a.Managers.Know(accepted.state.ManagerAddrs())
			}
			return nil
		})
		if ctx.Err() == nil && lost.isNew(err) {
			a.Log.Info("lost the connection to a manager; trying another", "err", err)
		}
		wait.Sleep(ctx, retryDelay)
	}
}

// checkFirstView refuses to begin in a cluster whose managers are too old. The node's tasks then stay as they are.
func (a *Agent) checkFirstView(state *api.Snapshot) (refusal error) {
	if a.View() != nil {
		return nil
	}
	if speaks, _ := a.leaderSpeaks.Get(); speaks < api.OldestProtocol {
		refusal = state.CheckManagers()
	}
	if (refusal == nil) != (a.OldManagers() == nil) {
		defer a.Changed()
	}
	a.oldManagers.Set(refusal)
	return refusal
}

// OldManagers returns why the node does not follow its managers, or nil.
func (a *Agent) OldManagers() error {
	refusal, _ := a.oldManagers.Get()
	return refusal
}
