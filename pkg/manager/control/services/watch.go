package services

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/control/internal/pace"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/progress"
	"github.com/orch-dev/orch/pkg/rpc"
)

// WatchStack sends the status of a stack, now and after every change, until the caller
// ends the stream.
func (s *Server) WatchStack(ctx context.Context, req *api.StackRequest, send func(*api.StackStatus) error) error {
	if rpc.ReadIn(ctx) == api.ReadStale {
		return api.Errorf(api.CodeInvalid, "only the leader knows which changes the nodes have applied: leave out --stale")
	}
	var pacer pace.Pace
	began := s.Now()
	for {
		changed, reported, elected := s.Replica.Changed(), s.Tracker.Changed(), s.Replica.Raft.Changed()
		if !s.Leads() {
			return api.Errorf(api.CodeUnavailable, "this manager is not the leader any more")
		}
		snap, now := s.Replica.Snapshot(), s.Now()
		status, again := s.stackStatus(progress.NewView(snap, s.Tracker.Acked(snap, now), now), req, began)
		if err := send(status); err != nil {
			return err
		}
		next := feature.Sooner(again, s.Tracker.NextExpiry(snap, now)).Sub(now) // a silent node is given up then
		timeUp := time.After(next)
		wait.Sleep(ctx, pacer.Rest(time.Now(), len(snap.Nodes))) // each report of a node is news
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-reported:
		case <-elected: // a leader that is cut off gets neither changes nor reports
		case <-timeUp:
		}
	}
}

// stackStatus answers a request that has come at the time began. The status may change at again, although the state does not.
func (s *Server) stackStatus(v *progress.View, req *api.StackRequest, began time.Time) (_ *api.StackStatus, again time.Time) {
	status := &api.StackStatus{
		Index: v.Snap.Index, Acked: new(v.Acked), Unawaited: s.Tracker.Unawaited(v.Snap, v.Now),
		NetworkErrors: networkErrors(v.Snap), Down: downNodes(v.Snap),
	}
	switch {
	case req.Goal == nil:
		status.Services, again = v.Stack(req.Stack)
	case req.Goal.Index <= v.Snap.Index:
		report := s.Features.Judge(v, progress.Change{Goal: *req.Goal, Stack: req.Stack, At: began})
		status.Outcome = &report.Outcome
		status.Services = report.Services
		again = report.Again
	}
	return status, again
}

// downNodes returns the hostnames of the nodes that are down, sorted.
func downNodes(snap *api.Snapshot) (names []string) {
	for _, n := range snap.Nodes {
		if n.State != api.NodeReady {
			names = append(names, n.Hostname)
		}
	}
	slices.Sort(names)
	return names
}
