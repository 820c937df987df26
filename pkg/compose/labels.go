package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose/internal/proxylabels"
)

// fromLabels is the value of x-orch.http with which labels for other proxies become routes.
const fromLabels = "labels"

func checkAllRoutes(value string) finding {
	if value == fromLabels {
		return finding{}
	}
	return refuse("for all services, only labels is possible", "give host names in x-orch of a service")
}

// labelRoutes gives routes to the services that take them from labels.
func (c *converter) labelRoutes() {
	c.sharedMiddlewares()
	services, specs := c.labelServices()
	if len(specs) == 0 {
		return
	}
	result := proxylabels.Read(append(services, c.otherStacks(services)...))
	for _, w := range result.Warnings {
		_, ours := c.model.Services[w.Service]
		if specs[w.Service] != nil || ours && strings.HasPrefix(w.Label, "traefik.http.middlewares.") { // others use them
			c.warnAt(c.labelPlace(w.Service, w.Label), w.Message, w.Hint)
		}
	}
	for _, w := range result.Unused {
		isOwner := func(spec *api.ServiceSpec) bool { return spec.Alias == w.Service }
		c.unenforced(c.labelPlace(w.Service, w.Label), w.Message, w.Hint, isOwner)
	}
	for _, w := range result.Closed {
		c.warnAt(c.labelPlace(w.Service, w.Label), w.Message, w.Hint)
		c.project.Closed = append(c.project.Closed, Problem{Path: c.stack + "_" + w.Service, Message: w.Message, Hint: w.Hint})
	}
	c.users = map[string][]byte{}
	for _, r := range result.Routes {
		if r.Closed() == "" || api.ValidateHost(hostInASCII(r.Host)) == nil { // else no route can have the name
			c.labelRoute(specs[r.Service], r, result.Users[r.Auth])
		}
	}
}

// labelServices returns the services of the file, and the specs of those that take their routes from labels.
func (c *converter) labelServices() (services []proxylabels.Service, specs map[string]*api.ServiceSpec) {
	forAll, _ := c.model.Extensions["x-orch"].(map[string]any)
	public := c.entrypoints("x-orch", forAll)
	specs = map[string]*api.ServiceSpec{}
	for i := range c.project.Services {
		spec := &c.project.Services[i]
		own, _ := c.model.Services[spec.Alias].Extensions["x-orch"].(map[string]any)
		http, given := own["http"]
		if http == fromLabels || !given && forAll["http"] == fromLabels {
			specs[spec.Alias] = spec
		}
		services = append(services, proxylabels.Service{
			Name: spec.Alias, Labels: labelsOf(spec), Other: specs[spec.Alias] == nil, NoRoutes: spec.NoRoutes() != "", Routes: spec.HTTP,
			Entrypoints: slices.Concat(public, c.entrypoints("services."+spec.Alias+".x-orch", own)),
		})
	}
	return services, specs
}

func (c *converter) entrypoints(at string, extension map[string]any) []string {
	if value, given := extension["entrypoints"]; given {
		return c.textList(at+".entrypoints", value)
	}
	return nil
}

// labelsOf returns the labels of a service and of its containers.
func labelsOf(spec *api.ServiceSpec) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, spec.Task.Labels)
	maps.Copy(labels, spec.Labels)
	return labels
}

// otherStacks returns the deployed services of other stacks. For their routers, the entrypoints count as
// public that do for one of ours.
func (c *converter) otherStacks(ours []proxylabels.Service) (services []proxylabels.Service) {
	var public []string
	for _, s := range ours {
		public = append(public, s.Entrypoints...)
	}
	for _, svc := range c.deployedServices() {
		if svc.Stack != c.stack {
			stack := cmp.Or(svc.Stack, svc.Spec.Name)
			services = append(services, proxylabels.Service{
				Name: stack + "/" + cmp.Or(svc.Spec.Alias, svc.Spec.Name), Labels: labelsOf(&svc.Spec), Entrypoints: public,
				Other: true, Routes: svc.Spec.HTTP, Stack: stack, FullName: svc.Spec.Name,
			})
		}
	}
	return services
}

// deployedServices asks Options.Deployed, once.
func (c *converter) deployedServices() []api.Service {
	if ask := c.askDeployed; ask != nil {
		c.askDeployed = nil
		c.deployed, c.deployedErr = ask()
	}
	return c.deployed
}

// sharedMiddlewares warns if the file changes a middleware that routes of other stacks have copied.
func (c *converter) sharedMiddlewares() {
	for i := range c.project.Services {
		spec := &c.project.Services[i]
		labels := labelsOf(spec)
		for _, key := range api.SortedKeys(labels) {
			name := proxylabels.Middleware(key)
			if name == "" {
				continue
			}
			if stacks := c.stacksWithOld(spec.Name, name, key, labels[key]); len(stacks) > 0 {
				c.warnAt(c.labelPlace(spec.Alias, key), "other stacks name this middleware, and get the change with their next deploy",
					"deploy these again: "+strings.Join(stacks, ", "))
			}
		}
	}
}

// stacksWithOld returns the other stacks that name a middleware, unless its label is deployed already.
func (c *converter) stacksWithOld(service, middleware, key, value string) (stacks []string) {
	for _, svc := range c.deployedServices() {
		labels := labelsOf(&svc.Spec)
		if old, had := labels[key]; svc.Spec.Name == service && had && old == value {
			return nil
		}
		if svc.Stack != c.stack && len(svc.Spec.HTTP) > 0 && proxylabels.Uses(labels, middleware) && !slices.Contains(stacks, svc.Stack) {
			stacks = append(stacks, svc.Stack)
		}
	}
	return stacks
}

// labelRoute adds a route to a service. users are lines of NAME:HASH, or nil if the route needs no login.
func (c *converter) labelRoute(spec *api.ServiceSpec, r proxylabels.Route, users []string) {
	at := c.labelPlace(r.Service, r.Label)
	route := r.HTTPRoute
	route.Host = hostInASCII(route.Host)
	for i := range route.Redirect {
		route.Redirect[i] = hostInASCII(route.Redirect[i])
	}
	if route.Port == 0 && route.Closed() == "" {
		route.Port = c.labelPort(at, c.model.Services[r.Service])
	}
	if users != nil {
		route.Auth = c.stack + "_" + r.Auth + ".users"
		secret := api.FileSpec{Class: api.ClassSecret, Name: route.Auth, Data: []byte(strings.Join(users, "\n") + "\n")}
		c.failIf(at, secret.Validate())
		c.users[secret.Name] = secret.Data
	}
	if err := route.Validate(); err != nil {
		c.failAt(at, err.Error(), "")
		return
	}
	spec.HTTP = append(spec.HTTP, route)
	c.routeAt[r.Service] = append(c.routeAt[r.Service], at)
}

// labelPort returns the default port of a route: the service's lowest port, as in Traefik. 0 means the port
// that the image exposes.
func (c *converter) labelPort(at string, in types.ServiceConfig) uint16 {
	ports := tcpPorts(in)
	switch len(ports) {
	case 0:
		return 0
	case 1:
	default:
		c.warnAt(at, fmt.Sprintf("requests go to port %d, the lowest of the service", ports[0]), "name another one in a label")
	}
	return ports[0]
}

// labelPlace returns the path of a label of a service.
func (c *converter) labelPlace(service, label string) string {
	places := []string{"services." + service + ".deploy.labels." + label, "services." + service + ".labels." + label}
	if i := slices.IndexFunc(places, c.given); i >= 0 {
		return places[i]
	}
	return places[1]
}
