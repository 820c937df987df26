package dns

import (
	"net"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// origin says from which network namespace an upstream is asked.
type origin int

const (
	fromNode origin = iota
	// fromTask applies the task's routes and firewall. So the query stays in the tunnel of a VPN.
	fromTask
	// fromTaskOrNode is for a server that may answer only the node, because of a firewall or an access list. The
	// node repeats the query only after it has left the task outside any tunnel, so the repetition reveals nothing.
	fromTaskOrNode
	// fromTunnelOrNode is for a public server of the node. That of a hosting provider does not answer a VPN.
	fromTunnelOrNode
)

// route is how a task's network namespace sends to an address.
type route int

const (
	routeNone   route = iota
	routePlain        // through the interface that orch has given the task
	routeTunnel       // through an interface that the task has made
)

// sharedSpace has the addresses of carrier-grade NAT (RFC 6598), which Tailscale uses.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// originOf returns from where to ask one of the client's upstreams, or one of the node's if the client has none.
func (s *Server) originOf(from client, upstream string, first bool) origin {
	server, err := netip.ParseAddrPort(upstream)
	switch {
	case err != nil, from.netns == "", server.Addr().Zone() != "": // a zone names an interface of the node
		return fromNode
	case len(from.names.Upstreams) > 0:
		return s.originOfOwn(from, server)
	case first && from.names.Reach == nil && s.isPublic(server.Addr()) && s.routeOf(from, server) == routeTunnel:
		return fromTunnelOrNode // only for one server, so that the node has time to ask
	}
	return fromNode
}

// originOfOwn returns from where to ask a server of the service's key dns.
func (s *Server) originOfOwn(from client, server netip.AddrPort) origin {
	if server.Addr().IsLoopback() {
		return fromTask
	}
	switch route := s.routeOf(from, server); {
	case route == routeNone && !slices.ContainsFunc(from.names.Upstreams, isIPv4): // the task may have no IPv6
		return fromNode
	case route != routePlain:
		return fromTask
	case from.names.Reach != nil: // the kernel would refuse the query; allowing it would let the task ask for any name
		return fromNode
	case !s.isPublic(server.Addr()) || sourceFor(server) == server.Addr():
		return fromTaskOrNode
	}
	return fromTask
}

func isIPv4(upstream string) bool {
	server, _ := netip.ParseAddrPort(upstream)
	return server.Addr().Is4()
}

func (s *Server) isPublic(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !sharedSpace.Contains(addr) && !s.zone.Load().Pool.Contains(addr)
}

// routeOf tells a task's routes apart by their source address. It is called for each query, because tunnels come and go.
func (s *Server) routeOf(from client, server netip.AddrPort) route {
	var source netip.Addr
	err := s.Do(from.netns, func() error {
		source = sourceFor(server)
		return nil
	})
	switch {
	case err != nil, !source.IsValid():
		return routeNone
	case source == from.addr, source == api.Address6(s.zone.Load().Pool6, from.addr):
		return routePlain
	}
	return routeTunnel
}

// sourceFor returns the source address of packets to a server, in the thread's network namespace. It returns the
// zero address if there is no route. It sends nothing.
func sourceFor(server netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
