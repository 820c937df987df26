package services

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/images"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Deploy makes a stack match the request. All changes apply together or not at all.
func (s *Server) Deploy(ctx context.Context, req *api.DeployRequest) (*api.DeployResponse, error) {
	edit, err := s.prepareDeploy(ctx, req, nil)
	if err != nil {
		return nil, err
	}
	return feature.Commit(ctx, s.Manager, edit.Edit, func(plan *change.Plan) *api.DeployResponse {
		outline := plan.Outline()
		return &api.DeployResponse{
			Services: serviceChanges(plan, &outline), Volumes: outline.Volumes,
			Warnings: slices.Concat(edit.warnings, outline.Warnings), Lapses: outline.Lapses, Strict: api.For06,
		}
	})
}

// CheckDeploy asks the nodes whether they can run a request that the cluster has made itself.
func (s *Server) CheckDeploy(ctx context.Context, req *api.DeployRequest) (warnings []string, err error) {
	p, _, err := s.askNodesFor(images.TolerateOutages(ctx), req)
	return p.warnings, err
}

func serviceChanges(plan *change.Plan, outline *change.Outline) (list []api.ServiceChange) {
	for i, o := range plan.Outcomes {
		planned := outline.Services[i]
		done := api.ServiceChange{Name: planned.Name, Action: string(planned.Action), Note: planned.Note}
		if o.ByHand != nil {
			done.Deployed, done.Was = shownSpec(o.ByHand.Deployed), shownSpec(&o.ByHand.Spec)
		}
		list = append(list, done)
	}
	return list
}

// prepareDeploy asks the nodes about a stack. unbuilt names the services whose images do not exist yet.
func (s *Server) prepareDeploy(ctx context.Context, req *api.DeployRequest, unbuilt []string) (prepared, error) {
	if err := req.Validate(); err != nil {
		return prepared{}, err
	}
	pinUnbuilt(req, unbuilt)
	p, pinned, err := s.askNodesFor(ctx, req)
	if err != nil {
		return p, err
	}
	p.Edit = change.Deploy{DeployRequest: req, Refreshed: pinned.Refreshed, Survey: feature.Survey(ctx, s.Manager, req.Services...)}
	return p, nil
}

// pinUnbuilt keeps the images of these services from being looked up, also where a container of pre_start names one.
func pinUnbuilt(req *api.DeployRequest, unbuilt []string) {
	isUnbuilt := make(map[string]bool)
	for i := range req.Services {
		if spec := &req.Services[i]; slices.Contains(unbuilt, spec.Name) {
			spec.Task.Pin = change.Unbuilt
			isUnbuilt[spec.Task.Image] = true
		}
	}
	for i := range req.Services {
		inits := req.Services[i].Task.Lifecycle().PreStart
		for j := range inits {
			if isUnbuilt[inits[j].Image] {
				inits[j].Pin = change.Unbuilt
			}
		}
	}
}
