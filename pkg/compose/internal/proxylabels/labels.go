// Package proxylabels reads labels for the reverse proxies Traefik and caddy-docker-proxy as HTTP routes.
//
// No request that the other proxy would refuse or challenge reaches a service. If this package does not know
// what a setting does, and the setting may restrict access, its requests get a closed route.
package proxylabels

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Service is a service of a compose file, or one that another stack has deployed.
type Service struct {
	Name   string // for another stack's: STACK/NAME
	Labels map[string]string
	// Entrypoints are Traefik's public entrypoints besides the usual ones.
	Entrypoints []string
	// Other: its labels do not become routes now. Other services' labels may refer to them.
	Other bool
	// NoRoutes: it cannot have routes, as a job cannot.
	NoRoutes bool
	Routes   []api.HTTPRoute // that it has already
	// Stack and FullName are set for a service of another stack.
	Stack, FullName string
}

// Route is a route to a service. Its host name and path are as the labels have them, and its port is 0
// if no label names it.
type Route struct {
	api.HTTPRoute
	Service string
	Label   string // has the host name
}

// Warning describes a label that orch ignores, wholly or in part. It quotes no secrets.
type Warning struct{ Service, Label, Message, Hint string }

// Result is what the labels of a compose file mean.
type Result struct {
	Routes []Route
	// Users are lines of NAME:HASH, as htpasswd writes them, by HTTPRoute.Auth.
	Users    map[string][]string
	Warnings []Warning
	// Closed lists what the other proxy serves to some clients, and the front door to none.
	Closed []Warning
	// Unused lists the logins and address lists that no router names, although their service has an open router.
	Unused []Warning
}

const writeRoute = "write the route in x-orch.http"

// reader has what the labels of both proxies share.
type reader struct {
	*Result
	services map[string]Service
}

// Read reads the labels of all services: a service may use what another one defines.
func Read(services []Service) Result {
	services = slices.Clone(services)
	slices.SortFunc(services, func(a, b Service) int { return cmp.Or(cmp.Compare(a.Stack, b.Stack), cmp.Compare(a.Name, b.Name)) })
	r := &reader{Result: &Result{Users: map[string][]string{}}, services: map[string]Service{}}
	for _, s := range services {
		r.services[s.Name] = s
	}
	r.Routes = append(readTraefik(services, r), readCaddy(services, r)...).routes(r)
	return *r.Result
}

func (r *Result) warn(service, label, message, hint string) {
	r.Warnings = append(r.Warnings, Warning{service, label, message, hint})
}

func (r *reader) routed(service string) bool { return !r.services[service].Other }

// closes reports that requests are not served. why may end with a hint, after a semicolon.
func (r *reader) closes(service, label, requests, why string) {
	why, hint, _ := strings.Cut(why, "; ")
	w := Warning{service, label, requests + " is closed, because " + why, cmp.Or(hint, writeRoute)}
	if r.routed(service) && !slices.Contains(r.Closed, w) {
		r.Closed = append(r.Closed, w)
	}
}

// setHeader adds a header to a map that may be nil.
func setHeader(headers *map[string]string, name, value string) {
	if *headers == nil {
		*headers = map[string]string{}
	}
	(*headers)[name] = value
}

// list splits a value at its commas.
func list(text string) []string {
	var items []string
	for _, item := range strings.Split(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
