package network

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// AuthServers says which service the host in a URL of forward_auth means. The proxy is on many networks, and several stacks
// may have a service with one short name. The plan of the routes and the guard of deployers both ask it, so that they agree.
type AuthServers struct {
	inStack  map[serverKey]string // full names of services
	anywhere map[serverKey]string // the same, with keys that have no stack
}

type serverKey struct{ stack, network, name string }

// NewAuthServers returns the servers among these services. Of two with one short name, the first counts.
func NewAuthServers(services []*api.Service) AuthServers {
	s := AuthServers{make(map[serverKey]string), make(map[serverKey]string)}
	for _, svc := range services { // first: no alias may hide a full name
		s.add(svc, func(string) []string { return []string{svc.Spec.Name} })
	}
	for _, svc := range services {
		s.add(svc, func(network string) []string {
			return append([]string{svc.Spec.Alias}, svc.Spec.NetworkAliases[network]...)
		})
	}
	return s
}

func (s AuthServers) add(svc *api.Service, namesOn func(network string) []string) {
	for _, network := range svc.Spec.Networks {
		for _, name := range namesOn(network) {
			if name == "" {
				continue
			}
			key := serverKey{network: network, name: strings.ToLower(name)}
			s.anywhere[key] = cmp.Or(s.anywhere[key], svc.Spec.Name)
			key.stack = svc.Stack
			s.inStack[key] = cmp.Or(s.inStack[key], svc.Spec.Name)
		}
	}
}

// InStack returns the full name of the service that a host means in the stack and on the networks of svc; "" if there is none.
func (s AuthServers) InStack(svc *api.Service, host string) string {
	return findServer(s.inStack, svc.Stack, svc.Spec.Networks, host)
}

// Find is InStack, but falls back on the services of other stacks.
func (s AuthServers) Find(svc *api.Service, host string) string {
	return cmp.Or(s.InStack(svc, host), findServer(s.anywhere, "", svc.Spec.Networks, host))
}

func findServer(servers map[serverKey]string, stack string, networks []string, host string) string {
	for _, network := range networks {
		if name := servers[serverKey{stack, network, strings.ToLower(host)}]; name != "" {
			return name
		}
	}
	return ""
}

// AuthHost returns the host of a forward_auth as it is written; "" if the URL is invalid.
func AuthHost(auth *api.ForwardAuth) string {
	at, err := url.Parse(auth.URL)
	if err != nil {
		return ""
	}
	return at.Hostname()
}

// Resolve replaces a service's short name in the URL of a route of svc by its full name. auth may be nil.
func (s AuthServers) Resolve(svc *api.Service, auth *api.ForwardAuth) *api.ForwardAuth {
	if auth == nil {
		return nil
	}
	at, err := url.Parse(auth.URL)
	if err != nil {
		return auth
	}
	host := at.Hostname()
	name := s.Find(svc, host)
	if name == "" || name == host {
		return auth
	}
	at.Host = strings.Replace(at.Host, host, strings.ToLower(name), 1)
	full := *auth
	full.URL = at.String()
	return &full
}
