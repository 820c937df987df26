package api

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// RouteRule says which requests of a host name a route gets, in place of HTTPRoute.Path. Of the routes
// that fit a request, the one with the highest priority counts: see HTTPRoute.Priority.
type RouteRule struct {
	// Name differs among the routes of a service that have the same host name and path.
	Name     string    `json:"name"`
	When     Condition `json:"when,omitzero"`
	Priority int64     `json:"priority"`
	// Shared: other routes may have the same host name and path.
	Shared bool `json:"shared,omitempty"`
	// Yields: the rule was for http:// only. A guarded route that does not yield goes first, and so does
	// any such rule if this one is closed.
	Yields bool `json:"yields,omitempty"`
	// Closed says why the requests get the status 403; empty: they go to the service.
	Closed string `json:"closed,omitempty"`
	// Redirects take some of the requests from the service.
	Redirects []URLRedirect `json:"redirects,omitempty"`
}

// URLRedirect redirects requests whose URL fits a regular expression.
type URLRedirect struct {
	From      string `json:"from"`
	To        string `json:"to"` // replaces what From matches; ${1} is its first group
	Permanent bool   `json:"permanent,omitempty"`
}

// Validate checks the condition and the redirects.
func (r *RouteRule) Validate() error {
	for _, to := range r.Redirects {
		if _, err := regexp.Compile(to.From); err != nil {
			return err
		}
	}
	return r.When.Validate()
}

// Condition is true or false for a request. The zero value is true for all.
type Condition struct {
	Op    ConditionOp `json:"op,omitempty"`
	Of    []Condition `json:"of,omitempty"`   // for WhenAll, WhenAny and WhenNone
	Part  RequestPart `json:"part,omitempty"` // for WhenEqual, WhenPrefix and WhenRegexp
	Name  string      `json:"name,omitempty"` // of a header, or of a parameter of the query
	Value string      `json:"value,omitempty"`
}

// ConditionOp is how a condition decides.
type ConditionOp string

const (
	WhenAll    ConditionOp = ""
	WhenAny    ConditionOp = "any"
	WhenNone   ConditionOp = "none"
	WhenEqual  ConditionOp = "equal"
	WhenPrefix ConditionOp = "prefix"
	WhenRegexp ConditionOp = "regexp"
	WhenClient ConditionOp = "client" // Value is a range of addresses that has the client
)

// RequestPart is what a condition compares with its value.
type RequestPart string

const (
	PartHost   RequestPart = "host"
	PartPath   RequestPart = "path"
	PartMethod RequestPart = "method"
	PartHeader RequestPart = "header" // one of its values
	PartQuery  RequestPart = "query"  // one of the parameter's values
)

// Validate checks the condition with all its parts.
func (c *Condition) Validate() error {
	switch c.Op {
	case WhenAll, WhenAny, WhenNone:
		for i := range c.Of {
			if err := c.Of[i].Validate(); err != nil {
				return err
			}
		}
		return nil
	case WhenClient:
		_, err := netip.ParsePrefix(c.Value)
		return err
	case WhenRegexp:
		if _, err := regexp.Compile(c.Value); err != nil {
			return err
		}
	case WhenEqual, WhenPrefix:
	default:
		return fmt.Errorf("unknown condition %q", c.Op)
	}
	if !slices.Contains([]RequestPart{PartHost, PartPath, PartMethod, PartHeader, PartQuery}, c.Part) {
		return fmt.Errorf("unknown part of a request %q", c.Part)
	}
	return nil
}

// ParseClients parses an IP address or a range of addresses, for HTTPRoute.Allow.
func ParseClients(text string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(text)
	if addr, single := netip.ParseAddr(text); single == nil && addr.Zone() == "" {
		prefix, err = netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	if err != nil {
		return prefix, fmt.Errorf("%q is neither an IP address nor a range such as 192.0.2.0/24", text)
	}
	const mapped = 96 // bits before the IPv4 address in ::ffff:192.0.2.1
	if prefix.Addr().Is4In6() && prefix.Bits() >= mapped {
		prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-mapped)
	}
	return prefix.Masked(), nil
}

func (r *HTTPRoute) validateAccess() error {
	if slices.ContainsFunc(r.Allow, func(p netip.Prefix) bool { return !p.IsValid() }) {
		return errors.New("allow has an empty range of addresses")
	}
	for _, name := range r.AllowLists {
		if err := name.Validate(); err != nil {
			return err
		}
	}
	if !r.Via.Valid() {
		return errors.New("via is not a sorted list of ranges")
	}
	if !r.Rate.Valid() {
		return errors.New("the rate is invalid")
	}
	if r.Rule == nil {
		return nil
	}
	return r.Rule.Validate()
}

// Closed says why the route refuses all requests; "" if it does not.
func (r *HTTPRoute) Closed() string {
	if r.Rule == nil {
		return ""
	}
	return r.Rule.Closed
}

// RuleName returns the name of the route's rule; "" if it has none.
func (r *HTTPRoute) RuleName() string {
	if r.Rule == nil {
		return ""
	}
	return r.Rule.Name
}

// Shares reports whether other routes may have the same host name and path.
func (r *HTTPRoute) Shares() bool { return r.Rule != nil && (r.Rule.Shared || r.Rule.Closed != "") }

// ChoosesClients reports whether the route is only for some addresses.
func (r *HTTPRoute) ChoosesClients() bool {
	return len(r.Allow) > 0 || len(r.AllowLists) > 0 || r.Via != ""
}

// Guarded reports whether the route refuses some clients.
func (r *HTTPRoute) Guarded() bool {
	return r.Auth != "" || r.ForwardAuth != nil || r.ChoosesClients() || r.Closed() != ""
}

// Priority orders the routes of a host name if one of them has a rule. A route without a rule has the
// priority that Traefik gives it: the length of its shortest rule. A wildcard has less than any name.
func (r *HTTPRoute) Priority() int64 {
	if r.Rule != nil {
		return r.Rule.Priority
	}
	if strings.HasPrefix(r.Host, "*") {
		return 0
	}
	length := len("Host(``)") + len(r.Host)
	if r.Path != "" {
		length += len("&&PathPrefix(``)") + len(r.Path)
	}
	return int64(length)
}

// HasRates reports whether the front door counts the service's clients.
func (s *ServiceSpec) HasRates() bool {
	return slices.ContainsFunc(s.HTTP, func(r HTTPRoute) bool { return r.Rate != Rate{} || s.Connections != Rate{} })
}

// routeLists returns the lists that the routes refer to.
func (s *ServiceSpec) routeLists() (names []ListName) {
	for i := range s.HTTP {
		names = slices.Concat(names, s.HTTP[i].AllowLists, s.HTTP[i].Via.Lists())
	}
	return names
}

func (s *ServiceSpec) hasVia() bool {
	return slices.ContainsFunc(s.HTTP, func(r HTTPRoute) bool { return r.Via != "" })
}

func countRouteRanges(s *ServiceSpec) (n int) {
	for i := range s.HTTP {
		n += len(s.HTTP[i].Allow) + len(s.HTTP[i].Via.Ranges())
	}
	return n
}

// hasNamedProxies reports whether the cluster trusts a list or a service as a proxy. The cluster may be nil.
func (c *Cluster) hasNamedProxies() bool { return len(c.TrustedLists()) > 0 || c.TrustsAnyService() }

// TrustedLists returns the lists whose addresses are trusted proxies. The cluster may be nil.
func (c *Cluster) TrustedLists() []ListName {
	if c == nil || c.HTTP == nil {
		return nil
	}
	return c.HTTP.TrustedLists
}

// TrustsAnyService reports whether a service is a trusted proxy. The cluster may be nil.
func (c *Cluster) TrustsAnyService() bool {
	return c != nil && c.HTTP != nil && len(c.HTTP.TrustedServices) > 0
}

// TrustsService reports whether the service's tasks are trusted proxies. The cluster may be nil.
func (c *Cluster) TrustsService(id ServiceID) bool {
	return c != nil && c.HTTP != nil && slices.Contains(c.HTTP.TrustedServices, id)
}

// TrustedProxies returns the proxies that may name their clients, without lists and services. The cluster may be nil.
func (c *Cluster) TrustedProxies() []netip.Prefix {
	if c == nil || c.HTTP == nil {
		return nil
	}
	return c.HTTP.TrustedProxies
}

// OpenPorts returns the ports of a node's frontends that have no allow. The front door's ports count while one route
// is for all clients.
func (s *Snapshot) OpenPorts(frontends []Frontend) (open []OpenPort) {
	onNode := make(map[string][]uint16)
	for _, f := range frontends {
		onNode[f.Service] = append(onNode[f.Service], f.Port)
	}
	services := Sorted(s.Services)
	publicRoute := slices.ContainsFunc(services, func(svc *Service) bool {
		return slices.ContainsFunc(svc.Spec.HTTP, func(r HTTPRoute) bool { return !r.ChoosesClients() })
	})
	for _, svc := range services {
		isDoor := svc.Spec.Name == DoorServiceName
		for _, p := range svc.Ports {
			if p.Allow == "" && slices.Contains(onNode[svc.Spec.Name], p.Published) && (publicRoute || !isDoor) {
				open = append(open, OpenPort{Service: svc.Spec.Name, Port: p, HostNames: isDoor})
			}
		}
	}
	return open
}
