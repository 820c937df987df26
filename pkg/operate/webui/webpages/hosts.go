package webpages

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// routes returns the host names of all services.
func (v *visit) routes() ([]api.RouteEntry, error) {
	list, err := ask(v, api.CallRoutes, &api.RoutesRequest{})
	if err != nil {
		return nil, err
	}
	return list.Routes, nil
}

// routesOf returns the host names of a service.
func (v *visit) routesOf(service string) []api.RouteEntry {
	routes, _ := v.routes()
	return slices.DeleteFunc(routes, func(r api.RouteEntry) bool { return r.Service != service })
}

// hostsView lists host names with their certificates, as `orch http ls` does.
func hostsView(v *visit) (string, any, error) {
	routes, err := v.routes()
	routes = slices.DeleteFunc(routes, func(r api.RouteEntry) bool { return !contains(v.Get("q"), r.Host+r.Path, r.Service) })
	withFailures, _ := lately(v, api.CallRoutes, &api.RoutesRequest{Failures: true}, slowAge)
	problems := make(map[api.RouteKey]string)
	for _, r := range withFailures.Routes {
		problems[api.RouteKey{Host: r.Host, Path: r.Path}] = r.Problem
	}
	for i := range routes {
		if r := &routes[i]; r.Problem == "" {
			r.Problem = problems[api.RouteKey{Host: r.Host, Path: r.Path}]
		}
	}
	return "Host names", newList(v.address, routes), err
}
