package services

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// SetService creates a service that belongs to no stack, or replaces a service's spec.
func (s *Server) SetService(ctx context.Context, req *api.SetServiceRequest) (*api.SetServiceResponse, error) {
	edit, err := s.prepareSetService(ctx, req)
	if err != nil {
		return nil, err
	}
	return feature.Commit(ctx, s.Manager, edit.Edit, func(plan *change.Plan) *api.SetServiceResponse {
		outline := plan.Outline()
		planned := outline.Services[0]
		return &api.SetServiceResponse{
			ID: plan.Outcomes[0].Service.ID, Service: planned.Name, Action: string(planned.Action), Note: planned.Note,
			Warnings: slices.Concat(edit.warnings, outline.Warnings), Lapses: outline.Lapses,
		}
	})
}

// prepareSetService asks the nodes about a service.
func (s *Server) prepareSetService(ctx context.Context, req *api.SetServiceRequest) (prepared, error) {
	if err := req.Validate(); err != nil {
		return prepared{}, err
	}
	spec := toCheck(s.Replica.Snapshot().Services[req.Service], req.Spec)
	spec.Name = cmp.Or(spec.Name, "without a name") // for messages; it gets its name with its ID
	check := &api.DeployRequest{Services: []api.ServiceSpec{spec}, Resolve: req.Resolve}
	p, _, err := s.askNodesFor(ctx, check)
	if err != nil {
		return p, err
	}
	next := *req
	next.Spec.Task.Pin = check.Services[0].Task.Pin
	p.Edit = change.SetService{SetServiceRequest: &next, Survey: feature.Survey(ctx, s.Manager, req.Spec)}
	return p, nil
}

// toCheck returns a spec with only the mounts that are new: the nodes check their volumes.
func toCheck(old *api.Service, spec api.ServiceSpec) api.ServiceSpec {
	if old != nil {
		spec.Task.Mounts = slices.DeleteFunc(slices.Clone(spec.Task.Mounts), func(m api.Mount) bool {
			return slices.ContainsFunc(old.Spec.Task.Mounts, func(o api.Mount) bool { return reflect.DeepEqual(o, m) })
		})
	}
	return spec
}
