package network

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Tasks with api.NetworkHost have no address on the service's networks. Their service has the
// addresses of their nodes, for the other services of its stack.

func networksOfStack(view *api.Snapshot, stack string) []*api.Network {
	return slices.DeleteFunc(api.Sorted(view.Networks), func(n *api.Network) bool {
		return stack == "" || n.Stack != stack || n.Number == 0
	})
}

// networksWithNodes returns the networks on which a service in the nodes' network has its names: those of its stack.
// Internal networks cannot reach nodes.
func networksWithNodes(view *api.Snapshot, svc *api.Service) (list []uint32) {
	if svc.Spec.Task.NetworkMode != api.NetworkHost {
		return nil
	}
	for _, n := range networksOfStack(view, svc.Stack) {
		if !n.Internal {
			list = append(list, n.Number)
		}
	}
	return list
}

// nodesNamed returns what the names of a service in the nodes' network stand for: the nodes whose tasks they reach.
func nodesNamed(view *api.Snapshot, svc *api.Service, tasks []*api.Task) *api.Named {
	live := filter(tasks, func(t *api.Task) bool { return !t.Endpoint.Addr.IsValid() && isReachable(view, t) })
	var addrs []netip.Addr
	for _, t := range reached(live) {
		addrs = append(addrs, view.Nodes[t.NodeID].Addr)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	addrs = slices.Compact(addrs)
	return &api.Named{Service: svc.ID, Name: strings.ToLower(svc.Spec.Name), Stack: svc.Stack, Addrs: addrs, Tasks: addrs}
}
