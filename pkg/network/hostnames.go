package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// hostnames collects the names of single tasks.
type hostnames struct {
	zone *api.Zone
	best map[*api.Named]rank
}

// addHostnames sets the zone's Hosts and Reverse. Live has the live tasks, and asking is the result of askingNetworks.
//
// A task's own names do not depend on the other replicas. So a member that joins a group is found while it starts.
func addHostnames(z *api.Zone, view *api.Snapshot, live map[api.ServiceID][]*api.Task, networks numbers, asking map[uint32]bool) {
	z.Hosts, z.Reverse = map[uint32]map[string][]*api.Named{}, map[netip.Addr][]string{}
	h := hostnames{z, map[*api.Named]rank{}}
	for _, svc := range api.Sorted(view.Services) {
		for _, t := range live[svc.ID] {
			addr := t.Endpoint.Addr
			for i, name := range GivenNames(svc, t, view.Nodes[t.NodeID]) {
				h.add(name, svc.Stack, t, networks.ofService(svc))
				if i == 0 {
					z.Reverse[addr] = []string{name}
				}
			}
			// Every task has these names. To keep the zone small, only networks with a task on this node get them.
			shared := slices.DeleteFunc(slices.Clone(networksOf(view, t, networks)), func(n uint32) bool { return !asking[n] })
			if len(shared) == 0 {
				continue
			}
			for _, name := range defaultNames(svc, t) {
				h.add(strings.ToLower(name), svc.Stack, t, shared)
			}
			z.Reverse[addr] = append(z.Reverse[addr], strings.ToLower(t.ID.Hostname()))
		}
	}
}

// CanonicalName returns a name as the name server compares it: in lower case, and without a final dot.
func CanonicalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// GivenNames returns the task's hostname in lower case, then the same with its domainname. Both are optional.
// The guard of deployers judges the same names.
func GivenNames(svc *api.Service, t *api.Task, on *api.Node) []string {
	name, domain := CanonicalName(t.Fill(svc.Spec.Task.Hostname, on)), CanonicalName(svc.Spec.Task.Options().Domainname)
	switch {
	case name == "":
		return nil
	case domain == "":
		return []string{name}
	}
	return []string{name, name + "." + domain}
}

// defaultNames returns the task's default host name, and the names of its slot in orch and in docker compose.
func defaultNames(svc *api.Service, t *api.Task) []string {
	names := []string{t.ID.Hostname()}
	if t.Slot > 0 {
		names = append(names, fmt.Sprintf("%s.%d", svc.Spec.Name, t.Slot))
		if svc.Stack != "" && svc.Spec.Alias != "" {
			names = append(names, fmt.Sprintf("%s-%s-%d", svc.Stack, svc.Spec.Alias, t.Slot))
		}
	}
	return names
}

// add gives a task a name on these networks. Within a stack, the tasks of the best rank share a name.
func (h hostnames) add(name, stack string, t *api.Task, networks []uint32) {
	for _, number := range networks {
		if h.zone.Hosts[number] == nil {
			h.zone.Hosts[number] = map[string][]*api.Named{}
		}
		owners := h.zone.Hosts[number][name]
		at := slices.IndexFunc(owners, func(n *api.Named) bool { return n.Stack == stack })
		if at < 0 {
			at, owners = len(owners), append(owners, &api.Named{Stack: stack})
			h.zone.Hosts[number][name] = owners
		}
		switch named := owners[at]; {
		case named.Addrs == nil || rankOf(t) < h.best[named]:
			h.best[named], named.Addrs = rankOf(t), []netip.Addr{t.Endpoint.Addr}
		case rankOf(t) == h.best[named]:
			named.Addrs = append(named.Addrs, t.Endpoint.Addr)
		}
	}
}
