package observe

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// explainTimeout is for lookups on a node, diagnoseTimeout for a node's tests of its
	// connections to all other nodes.
	explainTimeout  = 8 * time.Second
	diagnoseTimeout = 40 * time.Second
	// A user may start examineBurst diagnoses in a row, and then one per examineEvery. Each
	// makes all nodes write to disk and probe each other.
	examineBurst = 3
	examineEvery = 10 * time.Second
)

// handleAsk serves a procedure that asks nodes for what another procedure returns. It
// needs no leader.
func handleAsk[Req, Res any](mux *rpc.Mux, s *Server, procedure api.UnaryCall[api.Ask[Req], api.Answers[Res]], ofNode api.UnaryCall[Req, Res]) {
	rpc.Serve(mux, procedure, func(ctx context.Context, req *api.Ask[Req]) (*api.Answers[Res], error) {
		return ask(ctx, s, ofNode, req, explainTimeout)
	})
}

// ask asks all nodes, or the one that the request names.
func ask[Req, Res any](ctx context.Context, s *Server, procedure api.UnaryCall[Req, Res], req *api.Ask[Req], timeout time.Duration) (*api.Answers[Res], error) {
	snap := s.Replica.LastKnown()
	nodes := find.Nodes(snap)
	if req.Node != "" {
		node, err := find.Node(snap, req.Node)
		if err != nil {
			return nil, err
		}
		nodes = []*api.Node{node}
	}
	return feature.AskNodes(ctx, s.Manager, procedure, nodes, &req.Request, timeout), nil
}

// Diagnose has the nodes examine themselves, and compares their clocks with this manager's. If
// it asks all nodes, it adds the facts of the features.
func (s *Server) Diagnose(ctx context.Context, req *api.Ask[api.Empty]) (*api.Answers[api.NodeFacts], error) {
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser && !s.examined.Allow(caller.Node) {
		return nil, api.Errorf(api.CodeUnavailable, "you started %d diagnoses in a row: try again in %v", examineBurst, examineEvery)
	}
	answers, err := ask(ctx, s, api.CallDiagnose, req, diagnoseTimeout)
	if err != nil {
		return nil, err
	}
	for _, a := range answers.Nodes {
		dropClusterFacts(a.Answer)
	}
	snap := s.Replica.LastKnown()
	if at := slices.IndexFunc(answers.Nodes, func(a api.Answer[api.NodeFacts]) bool { return a.Answer != nil }); at >= 0 && req.Node == "" {
		s.Features.AddFacts(snap, s.Now(), answers.Nodes[at].Answer)
	}
	for _, a := range answers.Nodes {
		node := snap.Nodes[a.Node]
		if a.Answer == nil || node == nil {
			continue
		}
		asked := s.Now()
		clock, err := rpc.Do(ctx, s.Peers.Node(node), api.CallClock, &api.Empty{})
		if err != nil {
			continue
		}
		took := s.Now().Sub(asked)
		a.Answer.Clock = &api.ClockDifference{Ahead: clock.Now.Sub(asked.Add(took / 2)), Within: took/2 + time.Millisecond}
	}
	return answers, nil
}

// dropClusterFacts removes the facts that only the asking manager may add. facts may be nil.
func dropClusterFacts(facts *api.NodeFacts) {
	if facts == nil {
		return
	}
	facts.HostNames = nil
	facts.HasStores = false
	facts.BackupWarnings = nil
	facts.StoreWarnings = nil
	facts.Users = nil
	facts.PathWarnings = nil
}
