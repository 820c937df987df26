package services

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Plan says what a request would do. It changes nothing.
func (s *Server) Plan(ctx context.Context, req *api.PlanRequest) (*api.Plan, error) {
	if len(req.UpdateNodes) > api.MaxNames {
		return nil, api.Errorf(api.CodeInvalid, "%d nodes are too many: give at most %d", len(req.UpdateNodes), api.MaxNames)
	}
	var asked prepared
	var edits []change.Edit
	var err error
	switch {
	case req.Deploy != nil:
		asked, err = s.prepareDeploy(ctx, req.Deploy, req.Unbuilt)
		edits = append(edits, asked.Edit)
	case req.SetService != nil:
		asked, err = s.prepareSetService(ctx, req.SetService)
		edits = append(edits, asked.Edit)
	case req.Steer != nil:
		edits = append(edits, s.prepareSteer(ctx, req.Steer))
	case req.RemoveStacks != nil:
		edits = append(edits, change.RemoveStacks{RemoveStacksRequest: req.RemoveStacks})
	case len(req.UpdateNodes) > 0:
		for i := range req.UpdateNodes {
			edits = append(edits, change.UpdateNode{UpdateNodeRequest: &req.UpdateNodes[i]})
		}
	default:
		err = api.Errorf(api.CodeNotFound, "the leader does not know the request to plan: upgrade all managers")
	}
	if err != nil {
		return nil, err
	}
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	plan, err := s.Manager.Plan(ctx, snap, edits...)
	if err != nil {
		return nil, err
	}
	feature.LimitForecast(ctx, plan)
	res := plan.Describe()
	res.Warnings = slices.Concat(asked.warnings, res.Warnings)
	return res, nil
}
