package dns

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

// The names of addresses are their bytes in reverse order (RFC 1035, 3.5), or for IPv6 their hexadecimal
// digits (RFC 3596, 2.5).
const (
	reverseZone  = ".in-addr.arpa"
	reverseZone6 = ".ip6.arpa"
)

// reverseAddr returns the address that a name stands for in a reverse lookup. For an IPv6 address of the
// cluster, it returns the IPv4 address of the same task or service.
func reverseAddr(z *api.Zone, name string) (addr netip.Addr, ok bool) {
	if reversed, ok := strings.CutSuffix(name, reverseZone); ok {
		addr, err := netip.ParseAddr(turn(reversed, "."))
		return addr, err == nil && addr.Is4()
	}
	reversed, ok := strings.CutSuffix(name, reverseZone6)
	if !ok || strings.Count(reversed, ".") != 31 {
		return netip.Addr{}, false
	}
	bytes, err := hex.DecodeString(turn(reversed, ""))
	if addr, _ = netip.AddrFromSlice(bytes); err != nil || !z.Pool6.Contains(addr) {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(bytes[api.Pool6Bits/8:])
}

// turn joins the labels of a name in reverse order.
func turn(name, separator string) string {
	labels := strings.Split(name, ".")
	slices.Reverse(labels)
	return strings.Join(labels, separator)
}

// nameOf returns a name that resolves to an address for the client at self: a task's host name, else the
// service's full name for its virtual IP, else "tasks.NAME". It returns "" if the client shares no network
// with the address.
func nameOf(z *api.Zone, c *api.NameClient, self, addr netip.Addr) string {
	for _, network := range c.Networks {
		for _, name := range slices.Concat(z.Pointers[network][addr], z.Reverse[addr]) {
			if found, _ := lookup(z, c, self, name); slices.Contains(found, addr) { // not another's name
				return name
			}
		}
	}
	for _, network := range c.Networks {
		for _, owners := range z.Names[network] {
			for _, n := range owners {
				switch {
				case slices.Contains(n.Tasks, addr):
					return tasksPrefix + n.Name
				case slices.Contains(n.Addrs, addr):
					return n.Name
				}
			}
		}
	}
	return ""
}

// pointer returns the reply to a reverse lookup of an address in the cluster's pool.
func pointer(query *dns.Msg, name string) *dns.Msg {
	if name == "" {
		return status(query, dns.RcodeNameError)
	}
	reply := status(query, dns.RcodeSuccess)
	reply.Authoritative = true
	if query.Question[0].Qtype == dns.TypePTR {
		reply.Answer = []dns.RR{&dns.PTR{
			Hdr: dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypePTR, Class: dns.ClassINET, Ttl: ttl},
			Ptr: dns.Fqdn(name),
		}}
	}
	return reply
}
