package acme

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/go-acme/lego/v5/challenge/dns01"
	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// zone is a DNS zone.
type zone struct {
	name    string   // fully qualified
	servers []string // an address of each name server
	// public: the parent zone delegates the zone to these servers. Otherwise only the node's resolver says so.
	public bool
	// doubt is why the public zone is unknown, although the authority looks there.
	doubt error
}

// zones returns the zones in which the authority may look for a name, the most likely one first. It returns at least
// one. A public authority sees the public zone. A private one probably sees the same zones as the node's resolver.
func (m *Manager) zones(ctx context.Context, settings *api.HTTPSettings, name string) []zone {
	var doubt error
	if m.isPublic(settings) {
		public, err := m.publicZone(ctx, name)
		if err == nil {
			return []zone{public}
		}
		doubt = err
	}
	var zones []zone
	for _, candidate := range m.localZones(ctx, settings, name) {
		servers, _ := m.servers(ctx, candidate) // an internal zone may name none
		zones = append(zones, zone{name: candidate, servers: servers, doubt: doubt})
	}
	return zones
}

// localZones returns the zones around a name that the resolver or the name's DNS account knows, the innermost one first.
// Any of them may be internal. It returns the name's parent if no zone is known.
func (m *Manager) localZones(ctx context.Context, settings *api.HTTPSettings, name string) (zones []string) {
	account := certs.DNSAccount(settings, dns01.UnFqdn(name))
	domains := slices.Collect(dns01.DomainsSeq(name))
	for _, domain := range domains {
		if dns.CountLabel(domain) == 1 && len(zones) > 0 {
			break // no provider has com, but an own name server may have lan
		}
		if (account != nil && dns.Fqdn(account.Zone) == domain) || m.isLocalZone(ctx, domain) {
			zones = append(zones, domain)
		}
	}
	if len(zones) == 0 {
		return []string{domains[min(1, len(domains)-1)]}
	}
	return zones
}

func (m *Manager) isLocalZone(ctx context.Context, domain string) bool {
	reply, err := m.askResolver(ctx, domain, dns.TypeSOA)
	return err == nil && len(recordsOf[*dns.SOA](reply.Answer, domain)) > 0
}

// publicZone follows the delegations from a name's top-level domain down to its zone. The resolver only names the
// servers of the top-level domain, so its internal zones do not matter.
func (m *Manager) publicZone(ctx context.Context, name string) (zone, error) {
	domains := slices.Collect(dns01.DomainsSeq(name))
	slices.Reverse(domains)
	top := domains[0]
	servers, err := m.servers(ctx, top)
	if err != nil {
		return zone{}, err
	}
	found := zone{name: top, servers: servers, public: true}
	for _, domain := range domains[1:] {
		reply, err := askServers(ctx, found.servers, domain, dns.TypeSOA)
		switch {
		case err != nil:
			return zone{}, err
		case found.name == top && reply.RecursionAvailable:
			return zone{}, fmt.Errorf("a resolver answers in place of the name servers of %s", top)
		case len(recordsOf[*dns.SOA](reply.Answer, domain)) > 0: // the same servers have both zones
			found.name = domain
		case len(recordsOf[*dns.NS](reply.Ns, domain)) > 0:
			found.name, found.servers = domain, m.delegatedServers(ctx, reply, domain)
		}
	}
	if found.name == top {
		return zone{}, fmt.Errorf("the name servers of %s know no zone for %s", top, name)
	}
	return found, nil
}

// delegatedServers returns an address of each name server in a referral. The referral's own addresses come first,
// because an internal zone may hide the servers' names.
func (m *Manager) delegatedServers(ctx context.Context, referral *dns.Msg, domain string) (servers []string) {
	for _, ns := range recordsOf[*dns.NS](referral.Ns, domain) {
		addrs := addrsIn(recordsOf[dns.RR](referral.Extra, ns.Ns))
		if len(addrs) == 0 {
			addrs, _ = m.lookup(ctx, ns.Ns) // the authority cannot ask a server without an address either
		}
		if i := slices.IndexFunc(addrs, hasRoute); i >= 0 {
			servers = append(servers, m.serverAt(addrs[i]))
		}
	}
	return servers
}

// hasRoute reports whether the node can send to an address. It sends nothing.
func hasRoute(addr netip.Addr) bool {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, dnsPort)))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

const dnsPort = 53

func addrsIn(records []dns.RR) (addrs []netip.Addr) {
	for _, rr := range records {
		var ip net.IP
		switch rr := rr.(type) {
		case *dns.A:
			ip = rr.A
		case *dns.AAAA:
			ip = rr.AAAA
		}
		if addr, ok := netip.AddrFromSlice(ip); ok {
			addrs = append(addrs, addr.Unmap())
		}
	}
	return addrs
}

// addrsInZone resolves a name at the name servers of its zone. The resolver follows an alias into another zone.
// It returns no addresses after an error.
func (m *Manager) addrsInZone(ctx context.Context, snap *api.Snapshot, host string) (addrs []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, 2*checkTimeout) // the public zone may take half of it
	defer cancel()
	settings, name := certs.Settings(snap), dns.Fqdn(host)
	servers := m.zones(ctx, &settings, name)[0].servers
	alias := ""
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		reply, err := askServers(ctx, servers, name, kind)
		if err != nil {
			return nil
		}
		addrs = append(addrs, addrsIn(reply.Answer)...)
		alias = aliasIn(reply, name)
	}
	if len(addrs) == 0 && alias != "" {
		addrs, _ = m.lookup(ctx, alias)
	}
	return addrs
}

// nameServers returns an address of each name server of a zone.
func nameServers(ctx context.Context, resolver *net.Resolver, zone string) ([]string, error) {
	records, err := resolver.LookupNS(ctx, zone)
	if err != nil {
		return nil, err
	}
	var servers []string
	for _, ns := range records {
		addrs, err := resolver.LookupHost(ctx, ns.Host)
		if err != nil {
			return nil, err
		}
		servers = append(servers, net.JoinHostPort(addrs[0], "53"))
	}
	return servers, nil
}
