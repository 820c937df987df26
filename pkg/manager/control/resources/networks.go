package resources

import (
	"context"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Networks lists the named networks, or all by name, with the services on each.
func (s *Server) Networks(_ context.Context, req *api.NetworksRequest) (*api.NetworkList, error) {
	snap := s.Replica.Snapshot()
	networks, err := find.Each(snap, req.Networks, find.ByName(snap.Networks, func(n *api.Network) string { return n.Name }), find.Network)
	if err != nil {
		return nil, err
	}
	users := networkUsers(snap)
	list := &api.NetworkList{Networks: []api.NetworkEntry{}}
	for _, n := range networks {
		list.Networks = append(list.Networks, api.NetworkEntry{Network: *n, UsedBy: users[n.Name]})
	}
	return list, nil
}

// CreateNetwork creates a network that belongs to no stack. Compose files use it as external.
func (s *Server) CreateNetwork(ctx context.Context, req *api.CreateNetworkRequest) (*api.NetworkEntry, error) {
	spec := req.Spec
	spec.External = false // checked as one that is created here
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	return feature.Commit(ctx, s.Manager, change.CreateNetwork{Spec: spec}, func(plan *change.Plan) *api.NetworkEntry {
		return &api.NetworkEntry{Network: *plan.Changes[0].Network}
	})
}

// RemoveNetwork removes a network that no service uses. The network goes once the tasks on
// it have ended.
func (s *Server) RemoveNetwork(ctx context.Context, req *api.NetworkRequest) (*api.NetworkEntry, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.NetworkEntry, error) {
		network, err := find.Network(snap, req.Network)
		if err != nil {
			return nil, nil, err
		}
		if users := networkUsers(snap)[network.Name]; len(users) > 0 {
			return nil, nil, api.Errorf(api.CodeConflict, "network %s is in use by %s: remove it from there first", network.Name, strings.Join(users, ", "))
		}
		next := *network
		next.Removing = true
		return []api.Change{{Network: &next}}, &api.NetworkEntry{Network: next}, nil
	})
}

// networkUsers returns the names of the services on each network, sorted.
func networkUsers(snap *api.Snapshot) map[string][]string {
	users := make(map[string][]string)
	for _, svc := range find.Services(snap, "") {
		for _, name := range svc.Spec.Networks {
			users[name] = append(users[name], svc.Spec.Name)
		}
	}
	return users
}
