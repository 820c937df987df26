package deployers

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// followsRoutes reports whether a service is the front door, which any change of routes may create or change.
func followsRoutes(svc *api.Service) bool {
	return svc.Stack == "" && svc.Spec.Name == api.DoorServiceName
}

// notTheProxy refuses a task that would get the certificates and passwords of all routes.
func (j *judge) notTheProxy(t *api.TaskSpec) {
	if t.Door {
		j.refuse("run orch's own program")
	}
}

func (j *judge) routes(s *api.ServiceSpec, peers []*api.ServiceSpec) {
	for _, name := range s.RouteSecrets() {
		j.file(api.ClassSecret, name)
	}
	for _, r := range s.HTTP {
		for _, host := range hostsOf(&r) {
			switch {
			case strings.Contains(host, "*"):
				j.need(api.GrantHost.Of(host), "use the wildcard %s", host)
			case j.foreign().hasHost(host):
				j.need(api.GrantHost.Of(host), "use the host name %s, which another stack has", host)
			case api.IsPrivateHost(host) && j.foreign().servers[host]: // the name server answers for such a host name
				j.need(api.GrantHost.Of(host), "use the host name %s, which another stack uses for forward_auth", host)
			}
		}
	}
	j.forwardAuth(s, peers)
}

func hostsOf(r *api.HTTPRoute) []string { return append([]string{r.Host}, r.Redirect...) }

// forwardAuth allows only servers of the same stack. The proxy is on the networks of other stacks, and sends the
// server's response to the client.
func (j *judge) forwardAuth(s *api.ServiceSpec, peers []*api.ServiceSpec) {
	if !slices.ContainsFunc(s.HTTP, func(r api.HTTPRoute) bool { return r.ForwardAuth != nil }) {
		return
	}
	var stack []*api.Service
	for _, peer := range peers {
		stack = append(stack, &api.Service{Spec: *peer})
	}
	servers := network.NewAuthServers(stack)
	for _, r := range s.HTTP {
		if r.ForwardAuth == nil {
			continue
		}
		if host := network.AuthHost(r.ForwardAuth); servers.InStack(&api.Service{Spec: *s}, host) == "" {
			host = strings.ToLower(host)
			j.need(api.GrantService.Of(host), "send forward_auth to %s, which is no service of the stack on a common network", host)
		}
	}
}

// dnsNames refuses names that would draw the connections of other stacks, or of the proxy, to a service.
func (j *judge) dnsNames(s *api.ServiceSpec) {
	names := append(j.hostnames(s), s.Alias)
	for _, on := range api.SortedKeys(s.NetworkAliases) {
		names = append(names, s.NetworkAliases[on]...)
	}
	for _, name := range names {
		name = network.CanonicalName(name)
		switch foreign := j.foreign(); {
		case name == "", name == strings.ToLower(s.Name):
		case foreign.hasHost(name):
			j.need(api.GrantHost.Of(name), "have the name %s, which is a host name of another stack", name)
		case foreign.asks(name, s.Networks), foreign.isHiddenBy(name, s.Networks):
			j.need(api.GrantService.Of(name), "have the name %s, which another stack uses", name)
		}
	}
}

// hostnames returns the names that the service's tasks get from hostname and domainname, on any of the nodes. The
// service may be scaled without a grant, so the slots include each number that a name of another stack contains.
func (j *judge) hostnames(s *api.ServiceSpec) (names []string) {
	svc, nodes, slots := &api.Service{Spec: *s}, []*api.Node{{}}, []int{1}
	if strings.Contains(s.Task.Hostname, "{{") {
		slots = append(slots, j.foreign().numbers()...)
		if len(j.snap.Nodes) > 0 {
			nodes = api.Sorted(j.snap.Nodes)
		}
	}
	if s.Mode.Global() {
		slots = []int{0}
	}
	seen := make(map[string]bool)
	for _, n := range nodes {
		for _, slot := range slots {
			task := &api.Task{ID: "id", ServiceID: "id", ServiceName: s.Name, Slot: slot, NodeID: n.ID} // nobody can choose an ID
			for _, name := range network.GivenNames(svc, task, n) {
				seen[name] = true
			}
		}
	}
	return api.SortedKeys(seen)
}

// foreignNames has the names on which the other stacks rely, in the form of network.CanonicalName.
type foreignNames struct {
	hosts    map[string]bool            // of routes, also wildcards
	servers  map[string]bool            // that the proxy looks up for forward_auth
	services map[string]map[string]bool // the full names of services, by network
}

func (j *judge) foreign() *foreignNames {
	if j.names != nil {
		return j.names
	}
	j.names = &foreignNames{make(map[string]bool), make(map[string]bool), make(map[string]map[string]bool)}
	servers := network.NewAuthServers(api.Sorted(j.snap.Services))
	for _, svc := range j.others() {
		j.names.add(svc, servers)
	}
	return j.names
}

func (f *foreignNames) add(svc *api.Service, servers network.AuthServers) {
	for _, on := range svc.Spec.Networks {
		if f.services[on] == nil {
			f.services[on] = make(map[string]bool)
		}
		f.services[on][strings.ToLower(svc.Spec.Name)] = true
	}
	for _, r := range svc.Spec.HTTP {
		for _, host := range hostsOf(&r) {
			f.hosts[host] = true
		}
		if r.ForwardAuth == nil {
			continue
		}
		f.servers[network.CanonicalName(network.AuthHost(servers.Resolve(svc, r.ForwardAuth)))] = true
		// Short names may repeat: they resolve in the route's own stack first.
		if host := network.AuthHost(r.ForwardAuth); servers.InStack(svc, host) == "" {
			f.servers[network.CanonicalName(host)] = true
		}
	}
}

// hasHost ignores paths: routes of one host name share cookies and the certificate.
func (f *foreignNames) hasHost(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return f.hosts[host] || f.hosts["*."+parent]
}

// asks reports whether the proxy may find a service with this name when it looks up a server. The name server also
// answers for tasks.NAME and NAME.NETWORK.
func (f *foreignNames) asks(name string, networks []string) bool {
	for _, query := range []string{name, "tasks." + name} {
		onNetwork := func(on string) bool { return f.servers[query+"."+strings.ToLower(on)] }
		if f.servers[query] || slices.ContainsFunc(networks, onNetwork) {
			return true
		}
	}
	return false
}

var slotSuffix = regexp.MustCompile(`\.\d+$`)

// isHiddenBy reports whether a name on one of these networks would hide a name by which other stacks call a service there.
// Such names are a service's full name, SERVICE.SLOT and NAME.NETWORK.
func (f *foreignNames) isHiddenBy(name string, networks []string) bool {
	isShared := false
	for _, on := range networks {
		if f.services[on][name] || f.services[on][slotSuffix.ReplaceAllString(name, "")] {
			return true
		}
		isShared = isShared || f.services[on] != nil
	}
	endsWith := func(on string) bool { return strings.HasSuffix(name, "."+strings.ToLower(on)) }
	return isShared && slices.ContainsFunc(api.SortedKeys(f.services), endsWith)
}

var digits = regexp.MustCompile(`\d+`)

// numbers returns the slots whose digits are a part of a host name or of a server's name.
func (f *foreignNames) numbers() []int {
	slots := make(map[int]bool)
	names := slices.Concat(api.SortedKeys(f.hosts), api.SortedKeys(f.servers))
	for _, run := range digits.FindAllString(strings.Join(names, " "), -1) {
		for from := range run {
			for to := from + 1; to <= len(run); to++ {
				if slot, err := strconv.Atoi(run[from:to]); err == nil && slot <= api.MaxReplicas {
					slots[max(slot, 1)] = true
				}
			}
		}
	}
	return api.SortedKeys(slots)
}

// peersIn returns the specs of a stack's services.
func peersIn(snap *api.Snapshot, stack string) (peers []*api.ServiceSpec) {
	for _, svc := range snap.Services {
		if svc.Stack == stack {
			peers = append(peers, &svc.Spec)
		}
	}
	return peers
}

// lostPeers refuses to take away the server of a forward_auth. Its name could then mean a service of another stack.
func (j *judge) lostPeers(after *api.Snapshot) {
	for _, svc := range api.Sorted(after.Services) {
		if !j.ownsService(svc) || len(svc.Spec.HTTP) == 0 {
			continue
		}
		before := newJudge(j.user, j.snap)
		if before.forwardAuth(&svc.Spec, peersIn(j.snap, svc.Stack)); before.err() == nil {
			done := j.about(svc.Spec.Name)
			j.forwardAuth(&svc.Spec, peersIn(after, svc.Stack))
			done()
		}
	}
}
