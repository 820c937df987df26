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

// addTasks adds the names of a service's live tasks to some networks of the zone.
//
// A task's own names do not depend on the other replicas. So a member that joins a group is found while it starts.
func (h hostnames) addTasks(view *api.Snapshot, svc *api.Service, live []*api.Task, networks numbers, on map[uint32]bool) {
	ofService := among(networks.ofService(svc), on)
	for _, t := range live {
		h.addTask(GivenNames(svc, t, view.Nodes[t.NodeID]), svc.Stack, t, ofService)
		h.addTask(defaultNames(svc, t), svc.Stack, t, among(hostnameNetworks(view, t, networks), on))
	}
}

// addTask gives a task some names on these networks. The first name also answers reverse lookups.
func (h hostnames) addTask(names []string, stack string, t *api.Task, networks []uint32) {
	if len(names) == 0 {
		return
	}
	for _, name := range names {
		h.add(strings.ToLower(name), stack, t, networks)
	}
	for _, number := range networks {
		if h.zone.Pointers[number] == nil {
			h.zone.Pointers[number] = map[netip.Addr][]string{}
		}
		pointers := h.zone.Pointers[number]
		pointers[t.Endpoint.Addr] = append(pointers[t.Endpoint.Addr], strings.ToLower(names[0]))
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
