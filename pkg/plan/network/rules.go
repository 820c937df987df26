package network

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// reaches returns the reach of each service that has one, and has one of the node's tasks.
func reaches(view *api.Snapshot, tasks []*api.Task) []*api.PlanReach {
	own := make(map[api.ServiceID][]*api.Task)
	for _, t := range tasks {
		if reachOf(view, t) != nil && hasEndpoint(t) {
			own[t.ServiceID] = append(own[t.ServiceID], t)
		}
	}
	if len(own) == 0 {
		return nil
	}
	callees, addrs, routes := NewCallees(view), addressesOf(view), PrivateRoutes(view)
	var list []*api.PlanReach
	for _, id := range api.SortedKeys(own) {
		svc := view.Services[id]
		slices.SortFunc(own[id], func(a, b *api.Task) int { return a.Endpoint.Addr.Compare(b.Endpoint.Addr) })
		r := &api.PlanReach{ID: id, Service: svc.Spec.Name, Learn: svc.Spec.Reach.Learn, Ranges: map[netip.Prefix][]api.PortRange{}}
		stack, hosts := svc.Stack, []api.HostEntry(nil)
		for _, t := range own[id] {
			r.Tasks, hosts = append(r.Tasks, t.Endpoint.Addr), append(hosts, ExtraHosts(view, t)...)
			if t.Spec.Attended != nil {
				stack = t.Spec.Attended.Stack
			}
		}
		for _, target := range svc.Spec.Reach.Targets {
			if addNamedTarget(r, target) {
				continue
			}
			var known []netip.Addr
			found := callees.Of(stack, &svc.Spec, target)
			for _, callee := range found {
				if callee.Task != nil {
					known = append(known, callee.Task.Endpoint.Addr)
				} else {
					known = append(known, addrs[callee.Service.ID]...)
				}
			}
			for _, h := range hosts {
				if target.HasName(strings.ToLower(h.Name)) {
					known = append(known, h.Addr)
				}
			}
			addTarget(r, target, known, len(found) == 0 && routes[target.Host])
		}
		list = append(list, r)
	}
	return list
}

// addNamedTarget adds an entry of a reach if it is a named list or the internet, and reports whether it is.
func addNamedTarget(r *api.PlanReach, target api.Target) bool {
	name, isList := target.List()
	switch {
	case target.Internet:
		r.Internet = append(r.Internet, target.Ports)
	case isList:
		if r.Lists == nil {
			r.Lists = make(map[api.ListName][]api.PortRange)
		}
		r.Lists[name] = append(r.Lists[name], target.Ports)
	}
	return target.Internet || isList
}

// addTarget adds an entry of a reach, with the addresses that its name has without a lookup outside the cluster.
// A name without a dot gets further addresses by a lookup only if it is the host name of a route.
func addTarget(r *api.PlanReach, target api.Target, known []netip.Addr, isRoute bool) {
	var ranges []netip.Prefix
	if prefix, ok := target.Addresses(); ok {
		ranges = append(ranges, prefix)
	} else if isRoute || strings.ContainsAny(target.Host, ".*") {
		r.Names = append(r.Names, target)
	}
	for _, addr := range known {
		ranges = append(ranges, single(addr))
	}
	for _, prefix := range ranges {
		if !slices.Contains(r.Ranges[prefix], target.Ports) {
			r.Ranges[prefix] = append(r.Ranges[prefix], target.Ports)
		}
	}
}

func reachOf(view *api.Snapshot, t *api.Task) *api.Reach {
	if svc := view.Services[t.ServiceID]; svc != nil {
		return svc.Spec.Reach
	}
	return nil
}

func hasEndpoint(t *api.Task) bool {
	return t.HasAddress()
}

// addressesOf returns the addresses at which each service can be called.
func addressesOf(view *api.Snapshot) map[api.ServiceID][]netip.Addr {
	addrs := make(map[api.ServiceID][]netip.Addr)
	for _, t := range view.Tasks {
		if svc := view.Services[t.ServiceID]; hasEndpoint(t) {
			addrs[t.ServiceID] = append(addrs[t.ServiceID], t.Endpoint.Addr)
		} else if svc != nil && svc.Spec.Task.NetworkMode == api.NetworkHost && isReachable(view, t) {
			addrs[t.ServiceID] = append(addrs[t.ServiceID], view.Nodes[t.NodeID].Addr)
		}
	}
	for id, svc := range view.Services {
		if svc.VIP.IsValid() {
			addrs[id] = append(addrs[id], svc.VIP)
		}
	}
	return addrs
}

// ExtraHosts returns the lines that a task of this node has in /etc/hosts, with the node's address as the gateway.
func ExtraHosts(view *api.Snapshot, t *api.Task) []api.HostEntry {
	hosts := slices.Clone(t.Spec.Options().ExtraHosts)
	for i := range hosts {
		if n := view.Nodes[t.NodeID]; !hosts[i].Addr.IsValid() && n != nil {
			hosts[i].Addr = n.Addr
		}
	}
	return hosts
}

// planRules replaces all rules, because a reach can name any task.
func (p *Planner) planRules() {
	plan := &p.result.Plan
	plan.Rules = rules(p.in.View, p.ownTasks(), p.in.Links)
	plan.Rules.Lists = usedLists(plan, p.in.View, &p.lists)
}

// rules returns a node's rules, without the blocks and the content of lists: see Blocklist and usedLists.
func rules(view *api.Snapshot, own []*api.Task, links map[api.TaskID]int) api.PlanRules {
	r := api.PlanRules{Reaches: reaches(view, own), Trusted: TrustedProxies(view, nil), TrustedLists: view.Cluster.TrustedLists()}
	if slices.ContainsFunc(r.Reaches, func(reach *api.PlanReach) bool { return len(reach.Internet) > 0 }) {
		r.Internet = Internet(view)
	}
	if r.Confined = confinedTasks(view, own); len(r.Confined) > 0 {
		r.Metadata = metadataRanges()
	}
	// A task outlives its endpoint if its node was taken for lost. Its service may be unknown by then.
	for _, id := range api.SortedKeys(links) {
		t := view.Tasks[id]
		if t != nil && hasEndpoint(t) {
			continue
		}
		if view.IsIsolated() || mayHaveReach(view, t) || mayBeConfined(view, t) {
			r.Sealed = append(r.Sealed, links[id])
		}
	}
	return r
}

// usedLists returns the content of the lists that a plan refers to. The reader keeps nothing if there are none.
func usedLists(plan *api.NetworkPlan, view *api.Snapshot, reader *ListReader) map[api.ListName][]netip.Prefix {
	var names []api.ListName
	for _, f := range plan.Frontends {
		if f.Allow != "" {
			names = append(names, f.Allow.Lists()...)
		}
		if f.Limit != (api.Rate{}) {
			names = append(append(names, f.Exempt.Lists()...), plan.Rules.TrustedLists...)
		}
	}
	for _, reach := range plan.Rules.Reaches {
		names = slices.AppendSeq(names, maps.Keys(reach.Lists))
	}
	if len(names) == 0 {
		*reader = ListReader{}
		return nil
	}
	all, used := reader.Of(view), make(map[api.ListName][]netip.Prefix)
	for _, name := range names {
		used[name] = all.Ranges(name)
	}
	return used
}

// mayHaveReach reports whether a task has a reach. If the task is nil or its service is unknown, any service's reach counts.
func mayHaveReach(view *api.Snapshot, t *api.Task) bool {
	if t != nil && view.Services[t.ServiceID] != nil {
		return reachOf(view, t) != nil
	}
	for _, svc := range view.Services {
		if svc.Spec.Reach != nil {
			return true
		}
	}
	return false
}
