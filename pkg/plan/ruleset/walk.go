package ruleset

import (
	"net/netip"
	"slices"
	"strings"
)

// packet is the first packet of a connection to a published port, as it would arrive at a hook. Its source is open.
type packet struct {
	hook           hook
	ipv6           bool
	protocol       string
	port, original uint16
	device         string
	own            addresses // of the device
}

func (p *packet) everybody() addresses {
	if p.ipv6 {
		return allIPv6
	}
	return allIPv4
}

// A forwarded packet goes to a container. Rules name its device, or its address.
var (
	containerDevices   = []string{"docker0", "docker_gwbridge", "br-0", taskDevice}
	containerAddresses = addressesOf(netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("fd00::/8"))
)

// taskDevice stands for the devices of all tasks.
const taskDevice = "orc0"

// matches returns the sources in from whose packet meets all conditions of a rule. An unknown condition fails.
func (p *packet) matches(r *rule, from addresses) addresses {
	for i := range r.conditions {
		if c := &r.conditions[i]; c.subject == unknown || c.subject != source && p.has(c, r) == c.negated {
			return nil
		}
	}
	for _, c := range r.conditions {
		if c.subject == source && c.negated {
			from = from.without(c.addresses)
		} else if c.subject == source {
			from = c.addresses.and(from)
		}
	}
	return from
}

// has reports whether the packet has one of a condition's values.
func (p *packet) has(c *condition, r *rule) bool {
	forwarded := p.hook == forward
	switch c.subject {
	case destination:
		return c.addresses.overlaps(p.own) || forwarded && (c.negated || isAboutClients(r) && c.addresses.overlaps(containerAddresses))
	case inDevice:
		return c.hasName(p.device)
	case outDevice:
		return forwarded && c.hasName(containerDevices...)
	case protocol:
		return c.hasName(p.protocol)
	case family:
		return c.hasName(map[bool]string{false: "ipv4", true: "ipv6"}[p.ipv6])
	case port:
		return c.hasPort(p.port)
	case originalPort:
		return c.hasPort(p.original)
	case state:
		return c.hasName("new") || forwarded && c.hasName("dnat")
	}
	return c.hasName("local") // addressType
}

// isAboutClients reports whether a rule for a private destination means containers. Otherwise it keeps containers
// from the LAN.
func isAboutClients(r *rule) bool {
	return r.asks(port, originalPort, inDevice) || r.target != nil && strings.Contains(r.target.name, "docker-logging-deny")
}

// ban is a rule that refuses the clients that it names.
type ban struct {
	rule    *rule
	chain   *chain
	table   *table
	clients addresses
}

// walk follows a packet from all sources through a chain, and the chains that it calls.
type walk struct {
	packet
	table *table

	accepted, refused addresses // without regard to the bans
	bans              []ban
	closed            bool     // a rule refuses the clients that no rule has named
	namesPort         bool     // a rule for this port has decided for some clients
	reasons           []string // the rules that choose clients, and the one that refuses the others
}

// scope describes the jumps that have led to a chain.
type scope struct {
	forPort    bool
	forClients *rule // has chosen some sources; nil: the chain gets all others
}

// run walks a base chain, or the admin's chain.
func (w *walk) run(c *chain) {
	rest := w.chain(c, w.everybody(), scope{})
	if c.policy == "" {
		w.accepted = w.accepted.or(rest)
	} else if len(rest) > 0 {
		w.closed, w.reasons = true, append(w.reasons, c.policy)
	}
}

// chain returns the sources that come back from a chain.
func (w *walk) chain(c *chain, from addresses, outer scope) (back addresses) {
	for _, r := range c.rules {
		if r.verdict == goOn || r.ours {
			continue
		}
		hit := w.matches(r, from)
		if len(hit) == 0 {
			if w.opensElsewhere(r) {
				w.explain(r, scope{forPort: true})
			}
			continue
		}
		inner := scope{forPort: outer.forPort || r.asks(port, originalPort), forClients: outer.forClients}
		if r.asks(source) && len(from.without(hit)) > 0 {
			inner.forClients = r
			if banned := w.banned(r, hit); len(banned) > 0 {
				w.bans = append(w.bans, ban{r, c, w.table, banned})
				continue
			}
		}
		from = from.without(hit)
		switch r.verdict {
		case jump:
			from = from.or(w.chain(r.target, hit, inner))
		case goTo:
			back = back.or(w.chain(r.target, hit, inner))
		case leave:
			back = back.or(hit)
			if r.asks(source, port, originalPort) {
				w.explain(r, inner)
			}
		default:
			w.decide(r, hit, inner)
		}
	}
	return back.or(from)
}

// opensElsewhere reports whether a rule opens the port on another device for clients, such as a VPN's.
func (w *walk) opensElsewhere(r *rule) bool {
	at := slices.IndexFunc(r.conditions, func(c condition) bool { return c.subject == inDevice && !c.negated })
	if at < 0 || r.verdict != accept || !r.asks(port) || r.conditions[at].hasName(containerDevices...) {
		return false
	}
	anyDevice := &rule{conditions: slices.Delete(slices.Clone(r.conditions), at, at+1)}
	return len(w.matches(anyDevice, w.everybody())) > 0
}

func (w *walk) decide(r *rule, clients addresses, in scope) {
	if r.verdict == accept {
		w.accepted = w.accepted.or(clients)
		w.explain(r, in)
		return
	}
	w.refused = w.refused.or(clients)
	if in.forClients == nil {
		w.closed, w.namesPort, w.reasons = true, w.namesPort || in.forPort, append(w.reasons, r.text)
	}
}

// explain records a rule that lets clients pass.
func (w *walk) explain(r *rule, in scope) {
	w.namesPort = w.namesPort || in.forPort
	if in.forClients != nil {
		w.reasons = append(w.reasons, in.forClients.text)
	}
	if in.forPort && r != in.forClients {
		w.reasons = append(w.reasons, r.text)
	}
}

// banned returns the clients that a rule for some sources shuts out. A chain that opens other ports is no ban: it
// is a zone of firewalld, for example.
func (w *walk) banned(r *rule, clients addresses) addresses {
	if r.verdict == refuse {
		return clients
	}
	if r.target == nil || opensPorts(r.target) {
		return nil
	}
	inside := &walk{packet: w.packet, table: w.table}
	inside.chain(r.target, clients, scope{forClients: r})
	if len(inside.accepted) > 0 {
		return nil
	}
	return inside.refused
}

func opensPorts(c *chain) bool {
	return slices.ContainsFunc(c.rules, func(r *rule) bool {
		return r.verdict == accept && r.asks(port) || r.target != nil && opensPorts(r.target)
	})
}
