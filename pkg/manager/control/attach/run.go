package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// runRemoval limits the removal of a task of `orch run` after its end. The leader removes what is
	// left later.
	runRemoval = 10 * time.Second
	// runQuiet is how long a task may wait before the user is told why.
	runQuiet = 2 * time.Second
)

// attachRun runs a new task for a user, and removes it.
func (s *Server) attachRun(ctx context.Context, req *api.AttachRequest, session api.Session, user *rpc.Duplex) error {
	run := &api.RunTaskRequest{Service: req.Task, Run: *req.Run, Session: session}
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser {
		run.User = caller.Node
	}
	own := rpc.WithRead(rpc.WithCaller(ctx, rpc.Caller{Local: true}), api.ReadLeased)
	opened, err := rpc.Do(own, s.Self, api.CallRunTask, run)
	if err != nil {
		return err
	}
	req.Run.File = nil // the task's node gets its secrets as for any task
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(own), runRemoval)
		defer cancel()
		_, err := rpc.Do(ctx, s.Self, api.CallRemoveServices, &api.RemoveServicesRequest{Services: []string{string(opened.ID)}})
		if err != nil && api.CodeOf(err) != api.CodeNotFound {
			s.Log.Warn("cannot remove a task of `orch run`; the leader removes it later", "service", opened.Name, "err", err)
		}
	}()
	if err := user.SendJSON(api.FrameAttached, api.Attached{Task: opened.Name}); err != nil {
		return err
	}
	task, err := s.awaitRun(ctx, opened, func(why string) error {
		return user.Send(&rpc.Frame{Kind: api.FrameNotice, Data: []byte("waiting: " + why)})
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if err := s.awaitFailure(ctx, opened, task.ID); err != nil {
			cancel(err) // otherwise, the rest of the output and the exit code are on their way
		}
	}()
	err = s.relay(ctx, req, task, user)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// awaitRun returns the task of `orch run` when it has a node.
func (s *Server) awaitRun(ctx context.Context, run *api.OpenedRun, tell func(why string) error) (*api.OpenedTask, error) {
	ctx, cancel := s.UntilCutOff(ctx)
	defer cancel()
	told, quiet := "", time.After(runQuiet)
	var loud bool
	for {
		changed, snap := s.Replica.Changed(), s.Replica.Snapshot()
		if snap.Index >= run.Index && snap.Services[run.ID] == nil {
			return nil, runRemoved(run)
		}
		for _, t := range find.Tasks(snap, run.ID) {
			node := snap.Nodes[t.NodeID]
			switch {
			case !t.IsLive():
				return nil, runFailed(snap, t)
			case node != nil && !t.Status.State.Before(api.TaskAssigned):
				return openedTask(snap, t, node), nil
			case loud && t.Reason != "" && t.Reason != told:
				told = t.Reason
				if err := tell(told); err != nil {
					return nil, err
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-changed:
		case <-quiet:
			loud = true
		}
	}
}

// awaitFailure returns why a task cannot be started, or was lost. It returns nil when ctx ends, or when
// the task's program has ended by itself.
func (s *Server) awaitFailure(ctx context.Context, run *api.OpenedRun, id api.TaskID) (failure error) {
	_ = s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		t := snap.Tasks[id]
		switch {
		case t == nil, snap.Services[run.ID] == nil:
			failure = runRemoved(run)
		case t.Status.State == api.TaskRejected, t.Status.State == api.TaskOrphaned:
			failure = runFailed(snap, t)
		}
		return failure != nil || !t.IsLive(), nil
	})
	return failure
}

func runRemoved(run *api.OpenedRun) error {
	return api.Errorf(api.CodeConflict, "%s was removed", run.Name)
}

func runFailed(snap *api.Snapshot, t *api.Task) error {
	return api.Errorf(api.CodeConflict, "%s on %s: %s", t.ServiceName, find.Hostname(snap, t.NodeID), cmp.Or(t.Status.Message, fmt.Sprint("it is ", t.Status.State)))
}
