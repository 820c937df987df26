package feature

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Limits confine one call of a deployer.
type Limits interface {
	rpc.Guard
	// Judge refuses a plan that reaches beyond the user's scope. Commit calls it.
	Judge(*change.Plan) error
	// Restores refuses stored specs that would get volumes beyond the user's scope. It asks the nodes.
	Restores(context.Context, []api.ServiceSpec) error
	// Sees reports whether the user may learn what happens to a service.
	Sees(*api.Service) bool
	// LocalImage refuses an image that the user may get only from its registry, not from the nodes.
	LocalImage(image string) error
}

// LimitsOf returns the limits of a call, nil if the caller has none.
func LimitsOf(ctx context.Context) Limits {
	limits, _ := rpc.GuardOf(ctx).(Limits)
	return limits
}

// LimitForecast keeps the services that the caller may not see out of a plan's consequences. Commit calls it.
func LimitForecast(ctx context.Context, plan *change.Plan) {
	if limits := LimitsOf(ctx); limits != nil {
		plan.ShowOnly(limits.Sees)
	}
}

// Limits returns the limits of a deployer's call, or refuses the procedure.
func (l List) Limits(m *Manager, user *api.User, procedure string) (Limits, error) {
	for _, f := range l {
		if f.Limit != nil {
			return f.Limit(m, user, procedure)
		}
	}
	return nil, api.Errorf(api.CodeDenied, "this manager does not know the role %s", user.Role)
}

// Confine returns the context for a user's call. A deployer's has its limits, and a viewer's hides passwords.
func Confine(ctx context.Context, m *Manager, id api.NodeID, procedure string) (context.Context, error) {
	cluster := m.Replica.LastKnown().Cluster
	if cluster == nil {
		return nil, NoState()
	}
	user := cluster.User(id)
	if user == nil {
		return nil, RemovedUser()
	}
	if user.Role == api.UserAdmin {
		return ctx, nil
	}
	if user.Role != api.UserDeployer {
		return HidePasswords(ctx, m), nil
	}
	limits, err := m.Features.Limits(m, user, procedure)
	if err != nil {
		return nil, err
	}
	return rpc.WithGuard(ctx, limits), nil
}
