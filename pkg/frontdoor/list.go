package frontdoor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// ListRoutes returns an entry for each host name and path, sorted.
func ListRoutes(snap *api.Snapshot, now time.Time) []api.RouteEntry {
	l := &routeLister{snap: snap, now: now, ready: make(map[api.ServiceID]*api.Task), secrets: snap.NewestSecrets(), own: make(map[string]*certs.Own), ownOf: make(map[string]string)}
	for _, svc := range snap.Services {
		for _, route := range svc.Spec.HTTP {
			if route.Closed() != "" && route.Path == "" && len(route.Rule.When.Of) == 0 {
				l.closedHosts = append(l.closedHosts, route)
			}
			for _, host := range append([]string{route.Host}, route.Redirect...) {
				if route.Certificate != "" {
					l.ownOf[host] = route.Certificate
				}
			}
		}
	}
	for _, t := range snap.Tasks {
		if other := l.ready[t.ServiceID]; t.IsReady() && (other == nil || t.CompareAge(other) > 0) {
			l.ready[t.ServiceID] = t
		}
	}
	l.closed = l.doorProblem()
	entries := []api.RouteEntry{}
	for _, svc := range find.Services(snap, "") {
		for i := range svc.Spec.HTTP {
			route := &svc.Spec.HTTP[i]
			for _, host := range append([]string{route.Host}, route.Redirect...) {
				entries = append(entries, l.entry(svc, route, host))
			}
		}
	}
	slices.SortStableFunc(entries, func(a, b api.RouteEntry) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path))
	})
	return entries
}

// routeLister has what the entries of a list share.
type routeLister struct {
	snap    *api.Snapshot
	now     time.Time
	ready   map[api.ServiceID]*api.Task // the newest task that gets requests
	secrets map[string]*api.File        // by name
	own     map[string]*certs.Own       // by name of the secret, as far as they were read
	ownOf   map[string]string           // names of such secrets by host name: all routes of a host share its certificate
	closed  string                      // why no node answers requests

	closedHosts []api.HTTPRoute // closed routes for all requests of a host name
}

// entry describes a host name of a route: its own one, or one that is redirected there.
func (l *routeLister) entry(svc *api.Service, route *api.HTTPRoute, host string) api.RouteEntry {
	entry := api.RouteEntry{Host: host, Path: route.Path, Service: svc.Spec.Name, Port: route.Port}
	task := l.ready[svc.ID]
	if task != nil && route.Port == 0 {
		entry.Port = svc.RoutePorts(task)[0]
	}
	if host != route.Host {
		entry.Path, entry.Redirect = "", route.Host
	}
	entry.Problem = l.closed
	if why := cmp.Or(route.Closed(), l.closedHost(route)); why != "" {
		entry.Problem = "closed, because " + why
	}
	if entry.Problem == "" && task == nil {
		entry.Problem = lacksTask(svc)
	}
	if entry.Problem == "" && route.Auth != "" && l.secrets[route.Auth] == nil {
		entry.Problem = missingSecret(route.Auth)
	}
	var problem string
	switch secret := l.ownOf[host]; {
	case secret != "":
		entry.Certificate, problem = l.ownCertificate(secret, host)
	case !route.Plain:
		entry.Certificate, problem = l.clusterCertificate(host)
	}
	entry.Problem = cmp.Or(entry.Problem, problem)
	return entry
}

// lacksTask says why a service without a ready task answers no request.
func lacksTask(svc *api.Service) string {
	if isStopped(svc) {
		return fmt.Sprintf("%[1]s has no replicas, so requests get the status 503; `orch service scale %[1]s=1` starts it", svc.Spec.Name)
	}
	return fmt.Sprintf("no task of %[1]s is ready: see `orch why %[1]s`", svc.Spec.Name)
}

// isStopped reports whether a user has scaled a service to 0.
func isStopped(svc *api.Service) bool {
	return svc.Spec.Mode == api.ModeReplicated && svc.Spec.Replicas == 0
}

// closedHost says why a closed route for the whole host name takes the requests of a route, or "".
func (l *routeLister) closedHost(route *api.HTTPRoute) string {
	for _, closed := range l.closedHosts {
		if closed.Host == route.Host && !closed.Rule.Yields && closed.Priority() > route.Priority() {
			return closed.Closed()
		}
	}
	return ""
}

// doorProblem says why no front door answers, or "".
func (l *routeLister) doorProblem() string {
	svc := l.snap.ServiceByName(api.DoorServiceName)
	if svc == nil {
		return "no entrance: the front door has not started yet"
	}
	if l.ready[svc.ID] != nil {
		return ""
	}
	for _, t := range l.snap.Tasks {
		if t.ServiceID == svc.ID && t.IsLive() {
			return fmt.Sprintf("no entrance: the front door does not run on any node; see `orch why %s`", svc.Spec.Name)
		}
	}
	return fmt.Sprintf("no entrance: the labels exclude all nodes; `orch node update --label-add %s=true NODE` makes one an entrance", api.DoorLabel)
}

func missingSecret(name string) string {
	return fmt.Sprintf("the secret %s does not exist: create it with `orch secret create %s FILE`", name, shell.Word(name))
}

// ownCertificate describes the certificate in a user's secret.
func (l *routeLister) ownCertificate(secret, host string) (*api.RouteCertificate, string) {
	own := l.own[secret]
	if own == nil {
		own = certs.ReadOwn(secret, l.secrets[secret])
		l.own[secret] = own
	}
	about := &api.RouteCertificate{Secret: secret}
	if own.Leaf != nil {
		about.NotAfter = own.Leaf.NotAfter
	}
	return about, own.Problem(host, l.now)
}

// clusterCertificate describes the certificate that the cluster gets for a host name.
func (l *routeLister) clusterCertificate(host string) (*api.RouteCertificate, string) {
	state := certs.State(l.snap, host)
	about := &api.RouteCertificate{Issuer: state.Issuer, NotAfter: state.NotAfter}
	if len(state.PEM) == 0 {
		about = &api.RouteCertificate{}
	}
	problem := state.Problem
	if problem != "" && state.RetryAt.After(l.now) {
		problem += "; the next attempt is in " + units.HumanDuration(state.RetryAt.Sub(l.now))
	}
	switch {
	case len(state.PEM) == 0:
		return about, problem
	case state.NotAfter.Before(l.now):
		return about, "the certificate has expired, and there is no new one: " + cmp.Or(problem, "it is being ordered")
	case problem != "":
		return about, "the certificate is not renewed: " + problem
	}
	return about, ""
}

// ServesHost reports whether a service has a route with exactly this host name.
func ServesHost(svc *api.Service, host string) bool {
	return slices.ContainsFunc(svc.Spec.HTTP, func(r api.HTTPRoute) bool { return strings.EqualFold(r.Host, host) })
}
