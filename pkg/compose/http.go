package compose

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// routesKey is the key of a service's HTTP routes: one route or a list of them.
const routesKey = "services.*.x-orch.http"

var httpRules = []rule{
	{"x-orch.*", warned, "only cluster, http, entrypoints, docker_socket and accept_risks have a meaning for all services"},
	{"x-orch.http", honoured, ""},
	{"x-orch.entrypoints", honoured, ""},
	{"services.*.x-orch.entrypoints", honoured, ""},
	{routesKey + ".[].host", honoured, ""},
	{routesKey + ".[].path", honoured, ""},
	{routesKey + ".[].strip", honoured, ""},
	{routesKey + ".[].port", honoured, ""},
	{routesKey + ".[].redirect", honoured, ""},
	{routesKey + ".[].allow", honoured, ""},
	{routesKey + ".[].via", honoured, ""},
	{routesKey + ".[].rate", honoured, ""},
	{routesKey + ".[].auth", honoured, ""},
	{routesKey + ".[].forward_auth.url", honoured, ""},
	{routesKey + ".[].forward_auth.headers", honoured, ""},
	{routesKey + ".[].sticky", honoured, ""},
	{routesKey + ".[].certificate", honoured, ""},
	{routesKey + ".[].protocol", honoured, ""},
	{routesKey + ".[].max_body", honoured, ""},
	{routesKey + ".[].plain", honoured, ""},
	{routesKey + ".[].compress", honoured, ""},
	{routesKey + ".[].proxy_protocol", honoured, ""},
	{routesKey + ".[].request_headers.*", honoured, ""},
	{routesKey + ".[].response_headers.*", honoured, ""},
}

// httpRoutes converts x-orch.http.
func (c *converter) httpRoutes(at string, given any, in types.ServiceConfig) []api.HTTPRoute {
	if given == fromLabels {
		return nil // see labelRoutes
	}
	list, several := given.([]any)
	if !several {
		list = []any{given}
	}
	var routes []api.HTTPRoute
	for i, one := range list {
		at := itemOf(at, given, i)
		if route, ok := c.httpRoute(at, one, in); ok {
			routes = append(routes, route)
			c.routeAt[in.Name] = append(c.routeAt[in.Name], at)
		}
	}
	return routes
}

// routesLabel is the label of a service that asks for routes: addresses in the short form, separated by commas. It
// is for tools that send no x-orch, such as `docker stack deploy`.
const routesLabel = "orch.http"

// routesOfLabel converts the label of a service.
func (c *converter) routesOfLabel(at string, labels map[string]string, in types.ServiceConfig) []api.HTTPRoute {
	var list []any
	for _, address := range strings.Fields(strings.ReplaceAll(labels[routesLabel], ",", " ")) {
		if address == fromLabels {
			c.failAt(at, "labels for other proxies become routes only with x-orch.http and `orch deploy`", "name the hosts, such as blog.example.com:8000")
		}
		list = append(list, address)
	}
	return c.httpRoutes(at, list, in)
}

// ApplyRoutesLabel changes the routes of spec as the label orch.http changes between two other specs. Routes that
// neither label names stay. A route that stays keeps its other settings, such as a password.
func ApplyRoutesLabel(spec, was, next *api.ServiceSpec) error {
	old, _ := parseRoutesLabel(was)
	wanted, err := parseRoutesLabel(next)
	switch {
	case err != nil && was.Labels[routesLabel] != next.Labels[routesLabel]:
		return fmt.Errorf("the label %s: %w", routesLabel, err)
	case err != nil || reflect.DeepEqual(old, wanted):
		return nil
	}
	var routes []api.HTTPRoute
	for _, r := range spec.HTTP {
		if at := slices.IndexFunc(wanted, r.SameRequests); at >= 0 {
			r.Port = wanted[at].Port
			wanted = slices.Delete(wanted, at, at+1)
		} else if slices.ContainsFunc(old, r.SameRequests) {
			continue
		}
		routes = append(routes, r)
	}
	spec.HTTP = append(routes, wanted...)
	return nil
}

func parseRoutesLabel(spec *api.ServiceSpec) ([]api.HTTPRoute, error) {
	var in types.ServiceConfig
	for _, p := range spec.Ports {
		in.Ports = append(in.Ports, types.ServicePortConfig{Target: uint32(p.Target), Protocol: string(p.Protocol)})
	}
	return parsed(func(c *converter) []api.HTTPRoute {
		c.routeAt = map[string][]string{}
		return c.routesOfLabel("", spec.Labels, in)
	})
}

// httpRoute converts one route. It returns false after a problem.
func (c *converter) httpRoute(at string, given any, in types.ServiceConfig) (api.HTTPRoute, bool) {
	problems := len(c.problems)
	var route api.HTTPRoute
	switch given := given.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(given)) {
			c.httpKey(at+"."+key, key, given[key], &route)
		}
		if given["host"] == nil {
			c.failAt(at, "the host name is missing", "add host: NAME")
		}
	case string:
		address, f := parseAddress(given)
		c.failIfRefused(at, f)
		route.Host, route.Port, route.Path = address.host, address.port, address.path
	default:
		c.failAt(at, "this is not a host name", "write for example blog.example.com or blog.example.com:8000")
	}
	if len(c.problems) == problems && route.Port == 0 {
		route.Port = c.webPort(at, in)
	}
	if len(c.problems) > problems {
		return route, false
	}
	if err := route.Validate(); err != nil {
		c.failAt(at, err.Error(), "")
		return route, false
	}
	return route, true
}

// httpKey applies one key of a route.
func (c *converter) httpKey(at, key string, value any, route *api.HTTPRoute) {
	switch key {
	case "host":
		route.Host = c.httpHost(at, value)
	case "path":
		route.Path = trimPath(fmt.Sprint(value))
		c.failIf(at, api.ValidateRoutePath(route.Path))
	case "port":
		port, err := strconv.ParseUint(fmt.Sprint(value), 10, 16)
		if err != nil || port == 0 {
			c.failAt(at, fmt.Sprintf("%v is not a port number", value), "")
		}
		route.Port = uint16(port)
	case "redirect":
		for i, name := range c.textList(at, value) {
			route.Redirect = append(route.Redirect, c.httpHost(itemOf(at, value, i), name))
		}
	case "allow":
		route.Allow, route.AllowLists = c.rangesAndLists(at, key, value)
	case "via":
		ranges, lists := c.rangesAndLists(at, key, value)
		route.Via = api.SourcesOf(ranges).WithLists(lists...)
	case "rate":
		route.Rate = c.rate(at, value)
	case "auth":
		route.Auth = c.routeSecret(at, value)
	case "certificate":
		route.Certificate = c.routeSecret(at, value)
	case "forward_auth":
		route.ForwardAuth = c.forwardAuth(at, value)
	case "protocol":
		if value != "http" {
			route.Protocol = api.HTTPProtocol(fmt.Sprint(value))
		}
	case "max_body":
		var size types.UnitBytes
		if err := size.DecodeMapstructure(value); err != nil || size <= 0 {
			c.failAt(at, fmt.Sprintf("%v is not a size", value), "write for example 50m")
		}
		route.MaxBody = int64(size)
	case "strip":
		route.Strip = c.yes(at, value)
	case "sticky":
		route.Sticky = c.yes(at, value)
	case "plain":
		route.Plain = c.yes(at, value)
	case "compress":
		route.Compress = c.yes(at, value)
	case "proxy_protocol":
		route.ProxyProtocol = c.yes(at, value)
	case "request_headers":
		route.RequestHeaders = c.headers(at, value)
	case "response_headers":
		route.ResponseHeaders = c.headers(at, value)
	}
}

func (c *converter) httpHost(at string, value any) string {
	address, f := parseAddress(fmt.Sprint(value))
	switch {
	case f.verdict == refused:
		c.failAt(at, f.message, f.hint)
	case address.port != 0 || address.path != "":
		c.failAt(at, fmt.Sprintf("%v is more than a host name", value), "use the keys port and path for the rest")
	}
	return address.host
}

func (c *converter) forwardAuth(at string, value any) *api.ForwardAuth {
	auth := &api.ForwardAuth{}
	if keys, long := value.(map[string]any); long {
		value = keys["url"]
		if headers, given := keys["headers"]; given {
			auth.Headers = c.textList(at+".headers", headers)
		}
	}
	auth.URL, _ = value.(string)
	c.failIf(at, auth.Validate())
	return auth
}

// routeSecret returns the full name of a declared secret.
func (c *converter) routeSecret(at string, value any) string {
	key := fmt.Sprint(value)
	file, ok := c.model.Secrets[key]
	if !ok {
		c.failAt(at, fmt.Sprintf("unknown secret %q", key), "declare it in the top-level secrets")
	}
	return file.Name
}

// yes returns a boolean, which is text if it comes from a variable.
func (c *converter) yes(at string, value any) bool {
	yes, err := strconv.ParseBool(fmt.Sprint(value))
	if err != nil {
		c.failAt(at, fmt.Sprintf("%v is neither true nor false", value), "")
	}
	return yes
}

// textList returns the items of a list, or a single text as a list.
func (c *converter) textList(at string, value any) []string {
	items, several := value.([]any)
	if !several {
		items = []any{value}
	}
	var list []string
	for i, item := range items {
		text, ok := item.(string)
		if !ok {
			c.failAt(itemOf(at, value, i), "this is not text", "")
		}
		list = append(list, text)
	}
	return list
}

// itemOf returns the path of an item of a value that textList accepts.
func itemOf(at string, value any, i int) string {
	if _, several := value.([]any); several {
		return fmt.Sprintf("%s[%d]", at, i)
	}
	return at
}

func (c *converter) headers(at string, value any) map[string]string {
	given, ok := value.(map[string]any)
	if !ok {
		c.failAt(at, "this must be a mapping", "write NAME: VALUE")
	}
	headers := make(map[string]string, len(given))
	for name, value := range given {
		headers[name] = scalar(value)
	}
	return headers
}

// webPort returns the port of a route that names none: the service's only TCP port. 0: the image's.
func (c *converter) webPort(at string, in types.ServiceConfig) uint16 {
	ports := tcpPorts(in)
	if len(ports) > 1 {
		c.failAt(at, "the service has several ports: "+strings.Trim(fmt.Sprint(ports), "[]"), "choose one: write HOST:PORT")
	}
	return cmp.Or(ports...)
}

// tcpPorts returns the target ports in ports and expose, sorted.
func tcpPorts(in types.ServiceConfig) []uint16 {
	all := slices.Clone(in.Ports)
	for _, text := range in.Expose {
		if ports, err := types.ParsePortConfig(text); err == nil {
			all = append(all, ports...)
		}
	}
	var targets []uint16
	for _, p := range all {
		if p.Protocol == "" || strings.EqualFold(p.Protocol, string(api.TCP)) {
			targets = append(targets, uint16(p.Target))
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// checkRoutes refuses routes of services that cannot have any, and routes that another service has.
func (c *converter) checkRoutes() {
	type owner struct{ service, to string } // see HTTPRoute.Keys
	owners := map[api.RouteKey]owner{}
	for i := range c.project.Services {
		s := &c.project.Services[i]
		for i := range s.HTTP {
			at := c.routeAt[s.Alias][i]
			if why := s.NoRoutes(); why != "" {
				c.failAt(at, why, "")
				break
			}
			for key, to := range s.HTTP[i].Keys() {
				if other, taken := owners[key]; taken && (to == "" || other.to != to) {
					c.failAt(at, fmt.Sprintf("service %q has the route %s already", other.service, key), "choose another host name or path")
				}
				owners[key] = owner{s.Alias, to}
			}
		}
	}
}
