package services

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Scale sets the number of replicas of all named services, or of none.
func (s *Server) Scale(ctx context.Context, req *api.ScaleRequest) (*api.ScaleResponse, error) {
	return feature.Commit(ctx, s.Manager, change.Scale{ScaleRequest: req}, func(plan *change.Plan) *api.ScaleResponse {
		res := &api.ScaleResponse{Warnings: plan.Consequences().Warnings}
		for _, o := range plan.Outcomes {
			res.Services = append(res.Services, o.Service.Spec.Name)
			if !slices.Contains(res.Stacks, o.Service.Stack) {
				res.Stacks = append(res.Stacks, o.Service.Stack)
			}
		}
		slices.Sort(res.Services)
		return res
	})
}

// Restart replaces the tasks of all named services, and all named tasks, or none.
func (s *Server) Restart(ctx context.Context, req *api.RestartRequest) (*api.RestartResponse, error) {
	return feature.Commit(ctx, s.Manager, change.Restart{RestartRequest: req}, func(plan *change.Plan) *api.RestartResponse {
		res := &api.RestartResponse{Warnings: plan.Consequences().Warnings}
		for _, o := range plan.Outcomes {
			res.Services = append(res.Services, api.RestartedService{Name: o.Service.Spec.Name, Tasks: o.Tasks})
		}
		return res
	})
}

// RemoveServices removes all named services, or none.
func (s *Server) RemoveServices(ctx context.Context, req *api.RemoveServicesRequest) (*api.RemoveServicesResponse, error) {
	return feature.Commit(ctx, s.Manager, change.RemoveServices{RemoveServicesRequest: req}, func(plan *change.Plan) *api.RemoveServicesResponse {
		res := &api.RemoveServicesResponse{Warnings: plan.Consequences().Warnings}
		for _, o := range plan.Outcomes {
			res.Services = append(res.Services, api.RemovedService{ID: o.Service.ID, Name: o.Service.Spec.Name, Stack: o.Service.Stack})
		}
		return res
	})
}

// RemoveStacks removes the services and networks of all named stacks, or of none.
func (s *Server) RemoveStacks(ctx context.Context, req *api.RemoveStacksRequest) (*api.RemoveStacksResponse, error) {
	return feature.Commit(ctx, s.Manager, change.RemoveStacks{RemoveStacksRequest: req}, func(plan *change.Plan) *api.RemoveStacksResponse {
		res := &api.RemoveStacksResponse{Warnings: plan.Consequences().Warnings}
		for _, o := range plan.Outcomes {
			res.Services = append(res.Services, o.Service.Spec.Name)
		}
		for _, c := range plan.Changes {
			if c.Network != nil {
				res.Networks = append(res.Networks, c.Network.Name)
			}
		}
		return res
	})
}
