// Package mirrors is the feature that keeps a volume on two nodes. pkg/storage/mirrors/blockdev has the data path, and pkg/plan/volume the
// changes that nodes may make to a mirror's record. docs/maintainers/mirror-rules.md has the rules.
//
//	deploy.go, preflight.go   a deploy asks for a mirror; offer.go finds one that a deploy could ask for
//	plan.go, group.go         the leader's planner; placement.go chooses the nodes
//	first_node.go             a new mirror leaves a node without room
//	failover.go               why a second copy takes over
//	held_open.go              the processes for which a switch has waited
//	waits.go                  how long a drained or absent node keeps its copy
//	keeper.go                 each node follows the records, as primary.go or second.go
//	peer.go                   the primary's requests to the second copy's node
//	admit.go                  what a join does with the copy that its node has
//	old_process.go            a process of version 0.4 is replaced
//	report.go, damage.go      the primary's status, the comparison of the copies, and what that finds
//	tasks.go                  a task waits for its mirrors
//	images*.go                the second copy's node gets the tasks' images
//	guards.go                 the engine must not delete a mounted mirror
//	plain.go                  from a plain volume to a mirror, and back
//	problems.go               what users see
package mirrors

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// CallPropose asks the leader to change a mirror's record.
var CallPropose = api.UnaryCall[volume.Proposal, volume.Verdict]{Path: api.ProposeMirrorPath}

// New returns the feature of a node.
func New(k *Keeper) feature.Feature {
	return feature.Feature{
		Name: "mirrors", Check: checkDeploy, Preflight: preflight, Plan: Plan, Problems: problems, Explain: explain, Gauges: gauges,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			rpc.Serve(mux, CallPropose, func(ctx context.Context, p *volume.Proposal) (*volume.Verdict, error) { return propose(ctx, m, p) })
			rpc.Serve(mux, api.CallUnmirror, func(ctx context.Context, req *api.VolumeRequest) (*api.Empty, error) {
				return &api.Empty{}, unmirror(ctx, m, req.Volume)
			})
		},
		ServeNode:  func(mux *rpc.Mux) { rpc.Serve(mux, callRoom, k.room) },
		RunManager: logFailovers,
		RunNode:    k.Run,
	}
}

// propose needs no receipt: a proposal that is repeated changes nothing, or is refused for its epoch.
func propose(ctx context.Context, m *feature.Manager, p *volume.Proposal) (*volume.Verdict, error) {
	if err := feature.OwnCall(ctx, p.Node); err != nil {
		return nil, err
	}
	verdict := &volume.Verdict{}
	index, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) (changes []api.Change, err error) {
		*verdict, changes, err = Judge(snap, p, m.Timestamp())
		return changes, err
	})
	if err != nil {
		return nil, err
	}
	if verdict.Refusal == "" && p.Kind != volume.Report {
		m.Log.Info("mirror changed", "volume", p.Volume, "node", p.Node, "step", p.Kind, "epoch", verdict.Mirror.Epoch, "why", p.Bounded().Why)
	}
	verdict.Version.Index = index
	return verdict, nil
}
