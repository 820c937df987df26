package deployers

import (
	"net/url"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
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
			if strings.Contains(host, "*") {
				j.need(api.GrantHost.Of(host), "use the wildcard %s", host)
			} else if j.othersServe(host) {
				j.need(api.GrantHost.Of(host), "use the host name %s, which another stack has", host)
			}
		}
	}
	j.forwardAuth(s, peers)
}

func hostsOf(r *api.HTTPRoute) []string { return append([]string{r.Host}, r.Redirect...) }

// othersServe ignores paths: routes of one host name share cookies and the certificate.
func (j *judge) othersServe(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	for _, svc := range j.others() {
		for _, r := range svc.Spec.HTTP {
			if hosts := hostsOf(&r); slices.Contains(hosts, host) || slices.Contains(hosts, "*."+parent) {
				return true
			}
		}
	}
	return false
}

// forwardAuth allows only servers of the same stack. The proxy is on the networks of other stacks, and sends the
// server's response to the client.
func (j *judge) forwardAuth(s *api.ServiceSpec, peers []*api.ServiceSpec) {
	for _, r := range s.HTTP {
		if r.ForwardAuth == nil {
			continue
		}
		host := authHost(r.ForwardAuth)
		if !slices.ContainsFunc(peers, func(peer *api.ServiceSpec) bool { return answersTo(peer, host, s.Networks) }) {
			j.need(api.GrantService.Of(host), "send forward_auth to %s, which is no service of the stack on a common network", host)
		}
	}
}

func authHost(auth *api.ForwardAuth) string {
	at, err := url.Parse(auth.URL)
	if err != nil {
		return ""
	}
	return strings.ToLower(at.Hostname())
}

// answersTo reports whether a service has a name on one of the networks.
func answersTo(s *api.ServiceSpec, name string, networks []string) bool {
	return name != "" && slices.ContainsFunc(s.Networks, func(network string) bool {
		names := append([]string{s.Name, s.Alias}, s.NetworkAliases[network]...)
		return slices.Contains(networks, network) && slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
	})
}

// dnsNames refuses names that would draw the connections of other stacks, or of the proxy, to a service.
func (j *judge) dnsNames(s *api.ServiceSpec) {
	names := []string{s.Alias, s.Task.Hostname}
	for _, network := range api.SortedKeys(s.NetworkAliases) {
		names = append(names, s.NetworkAliases[network]...)
	}
	for _, name := range names {
		name = strings.ToLower(strings.TrimSuffix(name, "."))
		switch {
		case name == "":
		case j.othersServe(name):
			j.need(api.GrantHost.Of(name), "have the name %s, which is a host name of another stack", name)
		case slices.ContainsFunc(j.others(), func(svc *api.Service) bool { return j.reliesOn(svc, name, s.Networks) }):
			j.need(api.GrantService.Of(name), "have the name %s, which another stack uses", name)
		}
	}
}

// reliesOn reports whether name is a service's full name on one of the networks, or a server of its forward_auth
// that no service of its own stack answers for. Short names may repeat: they resolve in the client's stack first.
func (j *judge) reliesOn(svc *api.Service, name string, networks []string) bool {
	if strings.EqualFold(svc.Spec.Name, name) {
		return answersTo(&svc.Spec, name, networks)
	}
	return slices.ContainsFunc(svc.Spec.HTTP, func(r api.HTTPRoute) bool { return r.ForwardAuth != nil && authHost(r.ForwardAuth) == name }) &&
		!slices.ContainsFunc(peersIn(j.snap, svc.Stack), func(peer *api.ServiceSpec) bool { return answersTo(peer, name, svc.Spec.Networks) })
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
