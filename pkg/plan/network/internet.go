package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	// publicRanges have all public addresses. The rest of IPv6 is local, multicast, mapped IPv4, or not assigned.
	publicRanges = prefixes("0.0.0.0/0", "2000::/3")
	// specialRanges are the parts of publicRanges that are not the internet. The ranges for documentation are missing:
	// no network uses them, and tests need public addresses that lead nowhere.
	specialRanges = prefixes(
		"0.0.0.0/8", "127.0.0.0/8", // this host
		"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", // private (RFC 1918)
		"100.64.0.0/10",    // carrier-grade NAT, Tailscale, and Alibaba's metadata service
		"169.254.0.0/16",   // link-local, with most clouds' metadata services
		"168.63.129.16/32", // Azure's platform services
		"192.0.0.0/24",     // protocol assignments, and Oracle's metadata service
		"192.88.99.0/24",   // relays of 6to4
		"198.18.0.0/15",    // benchmarks; some networks use it as a private range
		"224.0.0.0/3",      // multicast, reserved and broadcast
		"2001::/23",        // protocol assignments, with Teredo, which embeds IPv4 addresses
		"2002::/16",        // 6to4, likewise
	)
	// nat64 is the well-known prefix of RFC 6052. Its addresses count as the IPv4 addresses at their ends.
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

func single(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, addr.BitLen()) }

func anyContains(ranges []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(addr) })
}

func isPublic(addr netip.Addr) bool {
	return anyContains(publicRanges, addr) && !anyContains(specialRanges, addr)
}

// Internet returns what the entry internet of a reach stands for: the public addresses, without the cluster's own.
func Internet(view *api.Snapshot) api.Internet {
	except := withNAT64(slices.Concat(specialRanges, clusterRanges(view)))
	slices.SortFunc(except, netip.Prefix.Compare)
	return api.Internet{Ranges: append(slices.Clone(publicRanges), nat64), Except: slices.Compact(except)}
}

// OnInternet reports whether an address belongs to the result of Internet.
func OnInternet(internet api.Internet, addr netip.Addr) bool {
	return anyContains(internet.Ranges, addr) && !anyContains(internet.Except, addr)
}

// clusterRanges returns the pool, and the public addresses among those of the nodes and the floating ones.
func clusterRanges(view *api.Snapshot) (own []netip.Prefix) {
	for _, n := range view.Nodes {
		own = append(own, single(n.Addr))
		own = append(own, PublicRanges(nil, n.Info.PublicRanges)...) // a worker could report half of the internet
	}
	for _, addr := range floatingAddresses(view) {
		own = append(own, single(addr))
	}
	own = slices.DeleteFunc(own, func(r netip.Prefix) bool { return !r.IsValid() || !isPublic(r.Addr()) })
	if view.Cluster != nil {
		if pool, err := netip.ParsePrefix(view.Cluster.Pool); err == nil {
			own = append(own, pool.Masked())
		}
	}
	return own
}

// withNAT64 returns a copy of the ranges, and the IPv6 ranges that lead to their IPv4 addresses.
func withNAT64(ranges []netip.Prefix) []netip.Prefix {
	all := slices.Clone(ranges)
	for _, r := range ranges {
		if r.Addr().Is4() {
			all = append(all, throughNAT64(r))
		}
	}
	return all
}

func throughNAT64(r netip.Prefix) netip.Prefix {
	six, four := nat64.Addr().As16(), r.Addr().As4()
	copy(six[len(six)-len(four):], four[:])
	return netip.PrefixFrom(netip.AddrFrom16(six), nat64.Bits()+r.Bits())
}

// PublicRanges returns the api.NodeInfo.PublicRanges of a machine with these addresses, each with its subnet's length.
// An IPv6 address counts with its subnet, up to a /64, because a LAN has public IPv6 addresses. The neighbours of a
// public IPv4 address are usually strangers. Floating addresses are left out, so that a move changes no node. The view may be nil.
func PublicRanges(view *api.Snapshot, held []netip.Prefix) (ranges []netip.Prefix) {
	const lanBits = 64
	for _, r := range held {
		switch addr := r.Addr(); {
		case !isPublic(addr), view != nil && IsFloating(view, addr):
		case addr.Is4():
			ranges = append(ranges, single(addr))
		default:
			ranges = append(ranges, netip.PrefixFrom(addr, max(r.Bits(), lanBits)).Masked())
		}
	}
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return slices.Compact(ranges)
}
