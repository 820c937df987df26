package ruleset

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Device is a device on which clients arrive.
type Device struct {
	Name  string
	Addrs []netip.Addr
	// Routes are the networks behind the device.
	Routes []netip.Prefix
}

// Node is what the rules' meaning depends on.
type Node struct {
	// Devices begins with the device of the default route, where all other clients arrive.
	Devices []Device
	Blocked []netip.Prefix // by the cluster
	// Inside has the pool and the nodes. A rule against them is about forged or outgoing packets.
	Inside []netip.Prefix
}

// maxAllow is the number of ranges that are still worth writing into a compose file.
const maxAllow = 40

// webPorts are the published ports that are public by intent, unless a rule names them.
var webPorts = []uint16{80, 443}

// Bypassed returns the rules that would refuse clients of these ports, if the firewall saw their packets.
func (s *Ruleset) Bypassed(node Node, ports []api.OpenPort) *api.Bypassed {
	found, bans := &api.Bypassed{}, banList{seen: make(map[*rule]bool)}
	for _, open := range ports {
		if port, closed := s.judgePort(node.Devices, open, &bans); closed {
			found.Ports = append(found.Ports, port)
		}
	}
	found.Bans = bans.unblocked(node)
	return found
}

// judgePort reports whether the rules close a port, and adds the bans that its clients meet.
func (s *Ruleset) judgePort(devices []Device, open api.OpenPort, bans *banList) (_ api.BypassedPort, closed bool) {
	if ip := open.Port.HostIP; ip.IsValid() && !ip.IsUnspecified() {
		devices = slices.DeleteFunc(slices.Clone(devices), func(d Device) bool { return !slices.Contains(d.Addrs, ip) })
	}
	result := api.BypassedPort{OpenPort: open, ByDefault: true}
	var admitted addresses
	for _, ipv6 := range []bool{false, true} {
		var ofFamily judgement
		for i, d := range devices {
			j, reachable := s.judgeDevice(d, ipv6, open.Port, bans)
			if !reachable {
				continue
			}
			// A default closes a port only where the public arrives. People forget IPv6, or turn it off.
			publicArrives := i == 0 && !ipv6
			if j.closed && (j.namesPort || publicArrives) {
				closed = true
				result.ByDefault = result.ByDefault && !j.onPurpose
			}
			if i > 0 {
				behind := addressesOf(d.Routes...)
				j.admitted = ofFamily.admitted.without(behind).or(j.admitted.and(behind))
			}
			ofFamily = judgement{admitted: j.admitted, closed: ofFamily.closed || j.closed}
			result.Rules = append(result.Rules, j.reasons...)
		}
		if !ipv6 || ofFamily.closed {
			admitted = admitted.or(ofFamily.admitted)
		}
	}
	if !closed {
		return result, false
	}
	result.Rules = withoutRepeats(result.Rules)
	allow := admitted.prefixes()
	if result.Admitted = len(allow); len(allow) <= maxAllow {
		result.Allow = allow
	}
	return result, true
}

// judgement is what all tables would do with the clients of one port, on one device and in one address family.
type judgement struct {
	admitted          addresses
	closed, namesPort bool
	onPurpose         bool // more than the default of INPUT closes the port
	reasons           []string
}

// judgeDevice returns false if the device has no address of the family.
func (s *Ruleset) judgeDevice(d Device, ipv6 bool, published api.Port, bans *banList) (j judgement, reachable bool) {
	p := packet{ipv6: ipv6, protocol: string(published.Protocol), port: published.Published, original: published.Published, device: d.Name}
	for _, addr := range d.Addrs {
		if addr.Is6() == ipv6 {
			p.own = p.own.or(addresses{{addr, addr}})
		}
	}
	if len(p.own) == 0 {
		return j, false
	}
	walks := s.walks(p, published.Target)
	// The default of INPUT says nothing about a web site, nor about a port that has rules for containers.
	isWeb := slices.Contains(webPorts, published.Published)
	ignoreDefault := isWeb || slices.ContainsFunc(walks, func(w *walk) bool { return w.hook != input && (w.closed || w.namesPort) })
	j.admitted = p.everybody()
	var byHand []span
	for _, w := range walks {
		for _, b := range w.bans {
			if bans.add(b); b.tool() == "" {
				byHand = append(byHand, b.clients...)
			}
		}
		if !w.closed || w.hook == input && ignoreDefault && !w.namesPort {
			continue
		}
		j.admitted, j.closed, j.namesPort = j.admitted.and(w.accepted), true, j.namesPort || w.namesPort
		j.onPurpose = j.onPurpose || w.namesPort || w.hook != input
		j.reasons = append(j.reasons, w.reasons...)
	}
	if j.closed {
		j.admitted = j.admitted.without(merged(byHand))
	}
	return j, true
}

// walks follows a packet through each chain where admins guard ports.
func (s *Ruleset) walks(p packet, target uint16) (walks []*walk) {
	for _, t := range s.tables {
		seesFamily := t.ipv4
		if p.ipv6 {
			seesFamily = t.ipv6
		}
		onlyTranslates := t.iptables && t.name == "nat"
		if !seesFamily || onlyTranslates {
			continue
		}
		for _, c := range t.chains {
			w := &walk{packet: p, table: t}
			w.hook = c.hook
			switch {
			case t.iptables && c.name == userChain:
				w.hook = forward
			case c.hook == noHook || t.iptables && c.hook == forward: // the engine accepts its ports before these rules
				continue
			}
			if w.hook == forward {
				w = walkForward(w, c, target)
			} else {
				w.run(c)
			}
			walks = append(walks, w)
		}
	}
	return walks
}

// walkForward tries both ports that a rule may name: Swarm's routing mesh forwards to the published port, and the
// engine otherwise to the container's.
func walkForward(published *walk, c *chain, target uint16) *walk {
	translated := *published
	translated.port = target
	published.run(c)
	translated.run(c)
	w := published
	if translated.closed && translated.namesPort && (!published.closed || !published.namesPort) {
		w = &translated
	}
	w.bans = slices.Concat(published.bans, translated.bans)
	if c.name != userChain && !w.namesPort { // the default of a machine that is no router
		w.closed = false
	}
	return w
}

func withoutRepeats(texts []string) []string {
	seen := make(map[string]bool)
	return slices.DeleteFunc(texts, func(text string) bool {
		repeats := seen[text]
		seen[text] = true
		return repeats
	})
}
