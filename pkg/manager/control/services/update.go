package services

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Update changes one service.
func (s *Server) Update(ctx context.Context, req *api.UpdateRequest) (*api.UpdateResponse, error) {
	next := *req
	var warnings []string
	if req.Image != "" {
		var err error
		if next.Pin, warnings, err = s.pinUpdate(ctx, req); err != nil {
			return nil, err
		}
	}
	return s.changeService(ctx, change.Update{UpdateRequest: &next}, warnings...)
}

// pinUpdate pins the new image of an update.
func (s *Server) pinUpdate(ctx context.Context, req *api.UpdateRequest) (_ api.ImagePin, warnings []string, _ error) {
	spec := api.ServiceSpec{Task: api.TaskSpec{Image: req.Image, Pin: req.Pin, RegistryAuth: req.Auth}}
	if svc, err := find.Service(s.Replica.Snapshot(), req.Service); err == nil {
		if svc.Editable() != nil {
			return req.Pin, nil, nil // the edit is refused
		}
		spec.Placement = svc.Spec.Placement
		if req.Resolve == api.ResolveAlways { // with ResolveChanged, a named service would keep its pin
			spec.Name = svc.Spec.Name // the lookup finds its stored login
		} else {
			spec.Task.RegistryAuth = change.Credentials(req.Auth, req.Image, svc)
		}
	}
	lookup := &api.DeployRequest{Services: []api.ServiceSpec{spec}, Resolve: req.Resolve}
	pinned, err := s.Images.Pin(ctx, lookup)
	return lookup.Services[0].Task.Pin, pinned.Warnings, err
}

// Steer pauses, resumes, promotes or rolls back a service's update.
func (s *Server) Steer(ctx context.Context, req *api.SteerRequest) (*api.UpdateResponse, error) {
	return s.changeService(ctx, s.prepareSteer(ctx, req))
}

// prepareSteer asks the nodes about the spec to which a rollback returns.
func (s *Server) prepareSteer(ctx context.Context, req *api.SteerRequest) change.Steer {
	edit := change.Steer{SteerRequest: req}
	svc, err := find.Service(s.Replica.Snapshot(), req.Service) // the edit reports the error
	if err == nil && req.Action == api.SteerRollback && svc.Before() != nil {
		edit.Survey = feature.Survey(ctx, s.Manager, *svc.Before())
	}
	return edit
}

// changeService commits an edit of one service. The response has the given warnings before those of the edit.
func (s *Server) changeService(ctx context.Context, edit change.Edit, earlier ...string) (*api.UpdateResponse, error) {
	return feature.Commit(ctx, s.Manager, edit, func(plan *change.Plan) *api.UpdateResponse {
		o := plan.Outcomes[0]
		res := &api.UpdateResponse{Service: o.Service.Spec.Name, Stack: o.Service.Stack, Action: string(o.Action)}
		consequences := plan.Consequences()
		if warnings := slices.Concat(earlier, consequences.Warnings); len(warnings) > 0 {
			res.Warnings = &warnings
		}
		if len(consequences.Lapses) > 0 {
			res.Lapses = &consequences.Lapses
		}
		if reverts := plan.Reverts(); len(reverts) > 0 {
			res.Reverts = &reverts
		}
		return res
	})
}
