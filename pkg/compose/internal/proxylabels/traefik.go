package proxylabels

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// traefik has what labels define.
type traefik struct {
	out         *reader
	routers     elements
	services    elements
	middlewares elements

	nameless map[string]string // by service: a label with middlewares that names no router
	used     map[*element]bool // middlewares that a router has
}

// element is a router, a service or a middleware of Traefik.
type element struct {
	name   string
	owner  string // the service whose labels define it
	fields map[string]field
}

type field struct{ label, value string }

// elements are of one kind, by name. Services may use the same name for different things, although not for
// Traefik.
type elements map[string][]*element

// find returns the element that a name means in the labels of a service: its own, or else another one's.
func (all elements) find(name, owner string) *element {
	same := all[name]
	if own := slices.IndexFunc(same, func(e *element) bool { return e.owner == owner }); own >= 0 {
		return same[own]
	}
	if len(same) > 0 {
		return same[0]
	}
	return nil
}

// add returns the element that a label of a service belongs to. Traefik ignores the case of its name there.
func (all elements) add(name, owner string) *element {
	for other := range all {
		if strings.EqualFold(other, name) && all.find(other, owner).owner == owner {
			name = other
		}
	}
	e := all.find(name, owner)
	if e == nil || e.owner != owner {
		e = &element{name, owner, map[string]field{}}
		all[name] = append(all[name], e)
	}
	return e
}

func readTraefik(services []Service, out *reader) candidates {
	t := &traefik{out: out, routers: elements{}, services: elements{}, middlewares: elements{}, nameless: map[string]string{}, used: map[*element]bool{}}
	for _, s := range services {
		if on, err := strconv.ParseBool(s.Labels["traefik.enable"]); err == nil && !on {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
			if strings.HasPrefix(strings.ToLower(key), "traefik.") {
				t.label(s.Name, key, s.Labels[key])
			}
		}
	}
	var all candidates
	for _, name := range slices.Sorted(maps.Keys(t.routers)) {
		for _, r := range t.routers[name] {
			all = append(all, t.route(r)...)
		}
	}
	t.findUnused(all)
	return all
}

// label sorts a label into its element: traefik.http.KIND.NAME.FIELD.
func (t *traefik) label(service, key, value string) {
	parts := strings.SplitN(key, ".", 5)
	section := strings.ToLower(parts[1])
	if section == "enable" || section == "docker" || section == "swarm" {
		return // of no use here: every node reaches all tasks
	}
	kinds := map[string]elements{"routers": t.routers, "services": t.services, "middlewares": t.middlewares}
	if section != "http" || len(parts) < 5 || kinds[strings.ToLower(parts[2])] == nil {
		t.stray(service, key, section)
		return
	}
	kinds[strings.ToLower(parts[2])].add(parts[3], service).fields[strings.ToLower(parts[4])] = field{key, value}
}

// stray warns about a label that belongs to no router, service or middleware.
func (t *traefik) stray(service, key, section string) {
	switch {
	case section == "tcp" || section == "udp":
		t.out.warn(service, key, "ignored, because only Traefik's labels for HTTP become routes", "publish the port with ports")
	case section == "frontend" || section == "backend" || section == "port" || section == "protocol":
		t.out.warn(service, key, "ignored, because it is a label of Traefik 1", writeRoute)
	case section == "http" && strings.HasSuffix(strings.ToLower(key), ".middlewares"):
		t.nameless[service] = key
	default:
		t.out.warn(service, key, "ignored, because it does not have the form traefik.http.routers.NAME.OPTION, or that of a service or middleware", "")
	}
}

// findUnused fills Result.Unused.
func (t *traefik) findUnused(all candidates) {
	for _, name := range slices.Sorted(maps.Keys(t.middlewares)) {
		for _, e := range t.middlewares[name] {
			guard := cmp.Or(e.fields["basicauth.users"], e.fields["ipallowlist.sourcerange"], e.fields["ipwhitelist.sourcerange"])
			open := all.has(func(c *candidate) bool { return c.owner == e.owner && !c.Guarded() })
			if guard.label != "" && !t.used[e] && open && t.out.routed(e.owner) {
				message := "protects nothing, because no router names the middleware " + name
				t.out.Unused = append(t.out.Unused, Warning{e.owner, guard.label, message, "add it to the label middlewares of a router, or remove it"})
			}
		}
	}
}

// route returns the candidates of a router.
func (t *traefik) route(r *element) candidates {
	rule := r.fields["rule"]
	if rule.label == "" {
		t.out.warn(r.owner, "traefik.http.routers."+r.name, "the router has no rule", writeRoute)
		return nil
	}
	base := t.candidate(r)
	service, unreachable := t.target(r, &base.HTTPRoute)
	m := &middlewares{traefik: t, route: &base.HTTPRoute}
	m.addAll(r, r.fields["middlewares"])
	problem := cmp.Or(unreachable, m.problem, t.others(r))
	base.Service, base.login = cmp.Or(service, r.owner), base.Guarded() || problem != ""
	if base.private {
		problem = "its entrypoint " + r.fields["entrypoints"].value + " may be private; if it is public, add it to x-orch.entrypoints"
	}
	var all candidates
	for _, match := range matchesOf(rule.value) {
		c, unknown := base.at(match), match.unknown
		if match.host == "" {
			unknown = cmp.Or(unknown, "the rule has no host name, or a regular expression for it")
		}
		switch why := cmp.Or(problem, unknown); {
		case m.toHTTPS && (base.plain || unknown != "") && !base.Guarded() && m.problem == "":
			// It redirects to https://, as every node does.
		case why == "":
			all = append(all, m.apply(c)...)
		case base.login || base.private:
			all = append(all, c.closed(why))
		default: // Traefik lets all these requests pass, so other routes may have them
			t.out.closes(r.owner, rule.label, "the router "+r.name, why)
		}
	}
	return all
}

// publicEntrypoints are the names that nearly all give to the ports 80 and 443.
var publicEntrypoints = []string{"web", "websecure", "http", "https"}

// candidate returns what the alternatives of a router have in common, before its service and middlewares.
func (t *traefik) candidate(r *element) candidate {
	rule := r.fields["rule"]
	priority, _ := strconv.ParseInt(r.fields["priority"].value, 10, 64) // see others
	c := candidate{owner: r.owner, Route: Route{Label: rule.label}}
	c.Rule = &api.RouteRule{Name: r.name, Priority: cmp.Or(priority, int64(len(rule.value)))}
	for name, f := range r.fields {
		c.tls = c.tls || name == "tls" && f.value != "false" || strings.HasPrefix(name, "tls.")
	}
	points := list(r.fields["entrypoints"].value)
	public, secure, plain := len(points) == 0, len(points) == 0, len(points) == 0
	for _, point := range points {
		name := strings.ToLower(point)
		if !slices.Contains(publicEntrypoints, name) && !slices.Contains(t.out.services[r.owner].Entrypoints, point) {
			continue
		}
		forTLS := strings.Contains(name, "secure") && !strings.Contains(name, "insecure") || strings.Contains(name, "https") || strings.Contains(name, "443")
		public, secure, plain = true, secure || forTLS, plain || !forTLS
	}
	c.private, c.plain, c.either = !public, public && !c.tls && !secure, !c.tls && secure && plain
	return c
}

// others warns about unknown fields of a router. It returns why there can be no route.
func (t *traefik) others(r *element) string {
	if key := t.nameless[r.owner]; key != "" {
		return "the label " + key + " names no router; write traefik.http.routers." + r.name + ".middlewares"
	}
	if t.isParent(r) {
		return "other routers decide on its requests (parentRefs)"
	}
	for _, name := range slices.Sorted(maps.Keys(r.fields)) {
		f := r.fields[name]
		switch {
		case name == "priority" && !isNumber(f.value):
			return "its priority is not a number"
		case slices.Contains([]string{"rule", "entrypoints", "tls", "priority", "middlewares", "service", "rulesyntax"}, name):
		case name == "tls.certresolver" || strings.HasPrefix(name, "tls.domains"): // the cluster gets certificates
		case name == "tls.options" && (f.value == "default" || strings.HasPrefix(f.value, "default@")):
		case name == "tls.options":
			return "its tls.options may demand certificates of clients"
		case strings.HasPrefix(name, "observability."):
			t.out.warn(r.owner, f.label, "ignored", "")
		default:
			return "its option " + name + " is unknown and may restrict access"
		}
	}
	return ""
}

func isNumber(text string) bool {
	_, err := strconv.ParseInt(text, 10, 64)
	return err == nil
}

func (t *traefik) isParent(r *element) bool {
	for _, same := range t.routers {
		for _, child := range same {
			for _, parent := range list(child.fields["parentrefs"].value) {
				if name, _, _ := strings.Cut(parent, "@"); name == r.name {
					return true
				}
			}
		}
	}
	return false
}

// target finds the service of a router and sets its port and protocol. The router may name it.
func (t *traefik) target(r *element, route *api.HTTPRoute) (service, why string) {
	name, provider, _ := strings.Cut(r.fields["service"].value, "@")
	to := t.services.find(name, r.owner)
	switch {
	case provider == "internal":
		return "", "it leads to Traefik itself"
	case provider != "" && provider != "docker" && provider != "swarm", name != "" && to == nil:
		return "", "no label defines its service " + r.fields["service"].value
	case name == "":
		for _, other := range slices.Sorted(maps.Keys(t.services)) {
			if own := t.services.find(other, r.owner); own.owner == r.owner && (to == nil || other == r.name) {
				to = own
			}
		}
	}
	if to == nil {
		return r.owner, ""
	}
	if t.out.services[to.owner].Stack != "" && t.out.routed(r.owner) {
		return "", "its service " + name + " belongs to another stack"
	}
	return to.owner, t.server(to, route)
}

// server applies the labels of one of Traefik's services.
func (t *traefik) server(s *element, route *api.HTTPRoute) (why string) {
	for _, name := range slices.Sorted(maps.Keys(s.fields)) {
		f := s.fields[name]
		option, ok := strings.CutPrefix(name, "loadbalancer.")
		switch {
		case !ok:
			return "the option " + name + " of its service is unknown and may restrict access"
		case option == "server.port":
			port, err := strconv.ParseUint(f.value, 10, 16)
			if err != nil || port == 0 {
				return "its port is not a number"
			}
			route.Port = uint16(port)
		case option == "server.scheme" && f.value != "http":
			route.Protocol = api.HTTPProtocol(strings.ToLower(f.value))
		case option == "sticky" || option == "sticky.cookie":
			route.Sticky = route.Sticky || f.value != "false"
		case strings.HasPrefix(option, "sticky.cookie."):
			route.Sticky = true
		case option == "server.scheme" || option == "passhostheader" && f.value != "false" || strings.HasPrefix(option, "responseforwarding."):
		case strings.HasPrefix(option, "healthcheck."):
			t.out.warn(s.owner, f.label, "ignored", "use healthcheck of the service")
		default:
			t.out.warn(s.owner, f.label, "ignored", "")
		}
	}
	return ""
}
