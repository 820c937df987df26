package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Plan computes a node's network plan. Suspects are the nodes that gossip considers dead. Links are
// the host sides of the tasks' interfaces on this node.
//
// Backends on suspected nodes drain: they keep their flows, because perhaps only the node's daemon
// restarts while its kernel forwards packets. They get new flows if no other backend serves. A node
// does not suspect itself. The absent tasks of a node that is down are treated alike, until the node
// counts as dead.
func Plan(view *api.Snapshot, node api.NodeID, suspects map[api.NodeID]bool, links map[api.TaskID]int) api.NetworkPlan {
	r, _ := new(Planner).Plan(Input{View: view, Node: node, Suspects: suspects, Links: links})
	return r.Plan
}

// emptyPlan returns a node's plan without endpoints, frontends and rules.
func emptyPlan(view *api.Snapshot, node api.NodeID) api.NetworkPlan {
	plan := api.NetworkPlan{Node: node}
	if self := view.Nodes[node]; self != nil {
		plan.Underlay = self.Addr
	}
	if view.Cluster != nil {
		plan.Pool, _ = netip.ParsePrefix(view.Cluster.Pool) // without a valid pool there are no addresses
		plan.Pool6 = api.Pool6(view.Cluster.ID)
		if UsesWireGuard(view) {
			plan.Tunnels = view.Cluster.Tunnels()
		}
	}
	pairs := PairEncryptionOf(view)
	plan.Tunnels.Steps = pairs.Steps
	for _, n := range api.Sorted(view.Nodes) {
		if HasAddr(n) {
			plan.Members = append(plan.Members, api.Member{
				Node: n.ID, Addr: n.Addr, Keys: keys(n, plan.Tunnels.Epochs), Step: pairs.StepOf(view.Nodes[node], n),
			})
		}
	}
	slices.SortStableFunc(plan.Members, func(a, b api.Member) int { return a.Addr.Compare(b.Addr) })
	plan.Floating = floatingAddresses(view)
	return plan
}

// endpoint is an endpoint with its task, which decides the order if two tasks have one address.
type endpoint struct {
	api.PlanEndpoint
	task api.TaskID
}

func compareEndpoints(a, b *endpoint) int {
	return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.task, b.task))
}

// planEndpoints replaces the endpoints of the changed services.
func (p *Planner) planEndpoints(changed serviceSet) {
	fresh := make(map[api.ServiceID][]endpoint, len(changed))
	for id := range changed {
		var list []endpoint
		for _, t := range located(p.in.View, p.tasks.OfService(id)) {
			e := endpointOf(p.in.View, t, p.networks)
			if t.NodeID == p.in.Node {
				e.IfIndex = p.in.Links[t.ID]
			}
			list = append(list, endpoint{e, t.ID})
		}
		fresh[id] = list
	}
	if !p.endpoints.replace(fresh, compareEndpoints) {
		return
	}
	all := slices.Grow([]api.PlanEndpoint(nil), len(p.endpoints.all))
	for _, e := range p.endpoints.all {
		all = append(all, e.PlanEndpoint)
	}
	p.result.Plan.Endpoints = all
}

func endpointOf(view *api.Snapshot, t *api.Task, names numbers) api.PlanEndpoint {
	e := api.PlanEndpoint{
		Addr:      t.Endpoint.Addr,
		Node:      view.Nodes[t.NodeID].Addr,
		Networks:  networksOf(view, t, names),
		Outside:   outside(view, t.Networks),
		Encrypted: view.OnEncrypted(t.Networks),
	}
	slices.Sort(e.Networks)
	return e
}

// keys returns a node's public keys of these epochs.
func keys(n *api.Node, epochs []uint64) []api.TunnelKey {
	var out []api.TunnelKey
	for _, epoch := range epochs {
		if public := n.TunnelKey(epoch); public != nil {
			out = append(out, api.TunnelKey{Epoch: epoch, Public: public})
		}
	}
	return out
}

// HasAddr reports whether a node exists and has an IPv4 address. The data plane would refuse a
// plan with any other address as a whole.
func HasAddr(n *api.Node) bool { return n != nil && n.Addr.Is4() }

// isLocated reports whether a task's own IP and its node's IP are both known.
func isLocated(view *api.Snapshot, t *api.Task) bool {
	return hasEndpoint(t) && HasAddr(view.Nodes[t.NodeID])
}

// located returns the located ones of some tasks, sorted by IP.
func located(view *api.Snapshot, tasks []*api.Task) []*api.Task {
	tasks = filter(tasks, func(t *api.Task) bool { return isLocated(view, t) })
	slices.SortFunc(tasks, func(a, b *api.Task) int {
		if order := a.Endpoint.Addr.Compare(b.Endpoint.Addr); order != 0 {
			return order
		}
		return cmp.Compare(a.ID, b.ID)
	})
	return tasks
}

// networksOf returns the numbers of a task's networks: first the networks of its creation, then the
// networks that its service has joined since. So services that change networks together can reach
// each other during the update. The task's access to outside addresses and its encryption do not
// change. The front door is on the networks of all services with routes.
func networksOf(view *api.Snapshot, t *api.Task, names numbers) []uint32 {
	svc := view.Services[t.ServiceID]
	if svc.IsDoor() {
		return names.routed
	}
	var out []uint32
	add := func(number uint32) {
		if number != 0 && !slices.Contains(out, number) {
			out = append(out, number)
		}
	}
	for _, id := range t.Networks {
		if n := view.Networks[id]; n != nil {
			add(n.Number)
		}
	}
	if svc != nil {
		for _, name := range svc.Spec.Networks {
			add(names.of[name])
		}
	}
	return out
}

// outside reports whether one of the networks has access to addresses outside the cluster. A task without
// networks also has access: its service was created without a compose file. In an isolated rehearsal, no task has access.
func outside(view *api.Snapshot, ids []api.NetworkID) bool {
	if view.IsIsolated() {
		return false
	}
	return len(ids) == 0 || slices.ContainsFunc(ids, func(id api.NetworkID) bool {
		n := view.Networks[id]
		return n != nil && !n.Internal
	})
}
