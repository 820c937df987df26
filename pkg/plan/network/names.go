package network

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Names computes the zone of a node's name server. It has the names of only those networks on which a task of the node may ask.
func Names(view *api.Snapshot, node api.NodeID) api.Zone {
	r, _ := new(Planner).Plan(Input{View: view, Node: node})
	return r.Zone
}

// emptyZone returns a zone without clients and names.
func emptyZone(view *api.Snapshot) api.Zone {
	z := api.Zone{
		Networks: map[string]uint32{},
		Names:    map[uint32]map[string][]*api.Named{},
		Hosts:    map[uint32]map[string][]*api.Named{},
		Pointers: map[uint32]map[netip.Addr][]string{},
	}
	if view.Cluster != nil {
		z.Pool, _ = netip.ParsePrefix(view.Cluster.Pool) // without a valid pool there are no addresses
		z.Pool6 = api.Pool6(view.Cluster.ID)
	}
	for _, n := range view.Networks {
		if n.Number != 0 {
			z.Networks[strings.ToLower(n.Name)] = n.Number
		}
	}
	return z
}

// planZone replaces the zone's clients, and the names on the networks of the changed services.
func (p *Planner) planZone(c changes) {
	if c.specs {
		setRoutes(&p.result.Zone, p.in.View, p.in.Node)
		p.forwardAuth = hasForwardAuth(p.in.View)
	}
	p.planClients()
	outdated := map[uint32]bool{}
	for id := range c.services {
		list := p.namedNetworks(id)
		for _, number := range slices.Concat(p.named[id], list) {
			outdated[number] = true
		}
		setNetworks(p.named, id, list)
	}
	missing := p.keepNames(p.askingNetworks(), outdated)
	hosts := hostnames{&p.result.Zone, map[*api.Named]rank{}}
	for _, id := range p.servicesOn(missing) {
		svc := p.in.View.Services[id]
		live := reachableTasks(p.in.View, p.tasks.OfService(id))
		p.addService(svc, live, missing)
		hosts.addTasks(p.in.View, svc, live, p.networks, missing)
	}
}

// planClients needs the plan's rules.
func (p *Planner) planClients() {
	z := &p.result.Zone
	z.Tasks, z.Clients = map[api.TaskID]netip.Addr{}, map[netip.Addr]api.NameClient{}
	for _, t := range located(p.in.View, p.ownTasks()) {
		z.Tasks[t.ID] = t.Endpoint.Addr
		z.Clients[t.Endpoint.Addr] = nameClient(p.in.View, t, p.networks)
	}
	for _, reach := range p.result.Plan.Rules.Reaches {
		for _, task := range reach.Tasks {
			client := z.Clients[task]
			client.Reach = reach
			z.Clients[task] = client
		}
	}
}

// askingNetworks returns the networks of the zone's Clients that may ask.
func (p *Planner) askingNetworks() map[uint32]bool {
	view, z := p.in.View, &p.result.Zone
	asking := map[uint32]bool{}
	for id, addr := range z.Tasks {
		if p.mayAsk(view.Tasks[id]) {
			for _, number := range z.Clients[addr].Networks {
				asking[number] = true
			}
		}
	}
	return asking
}

// keepNames keeps the names of the asking networks that are not outdated. It returns the other asking networks, which are empty now.
func (p *Planner) keepNames(asking, outdated map[uint32]bool) (missing map[uint32]bool) {
	z := &p.result.Zone
	z.Names, z.Hosts, z.Pointers = maps.Clone(z.Names), maps.Clone(z.Hosts), maps.Clone(z.Pointers)
	for number := range z.Names {
		if outdated[number] || !asking[number] {
			delete(z.Names, number)
			delete(z.Hosts, number)
			delete(z.Pointers, number)
		}
	}
	missing = map[uint32]bool{}
	for number := range asking {
		if z.Names[number] == nil {
			missing[number] = true
			z.Names[number] = map[string][]*api.Named{}
		}
	}
	return missing
}

// namedNetworks returns the networks on which a service or its tasks may have names.
func (p *Planner) namedNetworks(id api.ServiceID) []uint32 {
	svc := p.in.View.Services[id]
	if svc == nil {
		return nil
	}
	list := append(p.networks.ofService(svc), networksWithNodes(p.in.View, svc)...)
	for _, t := range reachableTasks(p.in.View, p.tasks.OfService(id)) { // an old task stays on a network that its service has left
		list = append(list, hostnameNetworks(p.in.View, t, p.networks)...)
	}
	return ascending(list)
}

// servicesOn returns the services that may have names on the networks, sorted.
func (p *Planner) servicesOn(networks map[uint32]bool) (ids []api.ServiceID) {
	if len(networks) == 0 {
		return nil
	}
	for id, list := range p.named {
		if slices.ContainsFunc(list, func(number uint32) bool { return networks[number] }) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// addService adds the names of a service to some networks of the zone.
func (p *Planner) addService(svc *api.Service, live []*api.Task, on map[uint32]bool) {
	view, z, tasks := p.in.View, &p.result.Zone, p.tasks.OfService(svc.ID)
	named := serviceNamed(svc, live)
	for _, name := range svc.Spec.Networks {
		if number := p.networks.of[name]; on[number] {
			addNames(z.Names[number], named, svc.Spec.Alias, svc.Spec.NetworkAliases[name])
		}
	}
	for _, number := range among(networksWithNodes(view, svc), on) {
		addNames(z.Names[number], nodesNamed(view, svc, tasks), svc.Spec.Alias, nil)
	}
}

// among returns the networks of a list that are in a set.
func among(list []uint32, set map[uint32]bool) []uint32 {
	return slices.DeleteFunc(slices.Clone(list), func(number uint32) bool { return !set[number] })
}

func nameClient(view *api.Snapshot, t *api.Task, networks numbers) api.NameClient {
	c := api.NameClient{
		Networks: visibleNetworks(view, t, networks),
		Stack:    t.Stack,
		Inside:   !outside(view, t.Networks),
		Search:   t.Spec.Options().DNSSearch,
	}
	if t.Spec.Attended != nil {
		c.Stack = t.Spec.Attended.Stack
	}
	// The number of replicas counts, not that of tasks: during an update, the old and the new task may run
	// at the same time, and each must be able to listen.
	if svc := view.Services[t.ServiceID]; svc != nil {
		if !svc.Spec.Mode.Global() && svc.Spec.Replicas == 1 {
			c.Alone = svc.ID
		}
		for alias, service := range svc.Spec.Links {
			if c.Links == nil {
				c.Links = map[string]string{}
			}
			c.Links[strings.ToLower(alias)] = strings.ToLower(service)
		}
	}
	for _, server := range t.Spec.Options().DNS {
		if server != api.NameServer { // the server itself
			c.Upstreams = append(c.Upstreams, netip.AddrPortFrom(server, 53).String())
		}
	}
	return c
}

// serviceNamed returns what a service's names stand for. Suspects of gossip keep their names: clients
// would remember a wrong answer.
func serviceNamed(svc *api.Service, tasks []*api.Task) *api.Named {
	named := &api.Named{Service: svc.ID, Name: strings.ToLower(svc.Spec.Name), Stack: svc.Stack}
	for _, t := range reached(tasks) {
		named.Tasks = append(named.Tasks, t.Endpoint.Addr)
	}
	switch {
	case svc.Spec.EndpointMode == api.EndpointDNSRR:
		named.Addrs = named.Tasks
	case svc.VIP.IsValid():
		named.Addrs = []netip.Addr{svc.VIP}
	}
	return named
}

// addNames adds a service with its name and aliases to the names of a network.
func addNames(names map[string][]*api.Named, named *api.Named, alias string, aliases []string) {
	add := func(name string) {
		list := names[name]
		if name != "" && (len(list) == 0 || list[len(list)-1] != named) { // an alias may repeat a name
			names[name] = append(list, named)
		}
	}
	add(named.Name)
	add(strings.ToLower(alias))
	for _, alias := range aliases {
		add(strings.ToLower(alias))
	}
}
