package dns

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

// wildcardWait is how long the upstreams may take for a name that a wildcard route has too.
const wildcardWait = time.Second

// hasRoute reports whether the client finds the name in a route, exactly or by a wildcard. Clients on internal
// networks find none, because they do not reach the front door.
func hasRoute(z *api.Zone, from *api.NameClient, name string) bool {
	_, parent, _ := strings.Cut(name, ".")
	return !from.Inside && (z.Routes[name] || z.Routes["*."+parent])
}

// frontDoor answers for a host name of the cluster's routes.
func frontDoor(z *api.Zone, query *dns.Msg) *dns.Msg {
	if query.Question[0].Qtype != dns.TypeA {
		return status(query, dns.RcodeSuccess)
	}
	return addresses(query, []netip.Addr{z.Door})
}

// answerRoute answers for a name that a route has. If only a wildcard has it, the upstreams go first, so that a
// route for *.office.lan does not hide the machine nas.office.lan.
func (s *Server) answerRoute(ctx context.Context, z *api.Zone, from client, name string, query *dns.Msg) *dns.Msg {
	if z.Routes[name] {
		return frontDoor(z, query)
	}
	ctx, cancel := context.WithTimeout(ctx, wildcardWait)
	defer cancel()
	if reply := s.outside(ctx, from, query); len(reply.Answer) > 0 {
		return reply
	}
	return frontDoor(z, query)
}
