package dns

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

// With x-orch.reach, a task resolves only the listed names and its own address. Other names are not even forwarded, because
// a query can carry data out. With the entry internet, all names outside the cluster resolve. That entry allows nothing
// by name: the kernel judges the address.

// findable returns those addresses of a name in the cluster that the client may learn.
func findable(from client, addrs []netip.Addr) []netip.Addr {
	reach := from.names.Reach
	if reach == nil || reach.Learn || slices.Contains(addrs, from.addr) {
		return addrs
	}
	return slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool { return reach.Ranges[netip.PrefixFrom(a, a.BitLen())] == nil })
}

// answerFound answers for a name that has these addresses in the cluster.
func (s *Server) answerFound(ctx context.Context, z *api.Zone, from client, name string, addrs []netip.Addr, query *dns.Msg) *dns.Msg {
	allowed := findable(from, addrs)
	if len(allowed) == 0 && listsName(from.names.Reach, name) && isForeign(z, &from.names, name) {
		// Another stack must not be able to hide a listed name, by taking it as an alias or a host name.
		reply := s.answerUnknown(ctx, z, from, name, query)
		if reply.Rcode == dns.RcodeNameError {
			s.noteFound(z, from, name, addrs, false)
		}
		return reply
	}
	if len(allowed) == 0 && len(addrs) > 0 {
		s.noteFound(z, from, name, addrs, false)
		return status(query, dns.RcodeNameError)
	}
	s.noteFound(z, from, name, allowed, true)
	if query.Question[0].Qtype != dns.TypeA {
		return status(query, dns.RcodeSuccess) // the name exists, but has no such record
	}
	return addresses(query, allowed)
}

// listsName reports whether a reach is a list that has a name with a dot, as a name outside the cluster.
func listsName(reach *api.PlanReach, name string) bool {
	return reach != nil && !reach.Learn && !ours(name) && mayResolve(reach, name)
}

// mayResolve reports whether a reach lets its tasks look up a name that stands for no service or task.
func mayResolve(reach *api.PlanReach, name string) bool {
	return reach.Learn || len(reach.Internet) > 0 || slices.ContainsFunc(reach.Names, func(t api.Target) bool { return t.HasName(name) })
}

// isForeign reports whether the client finds a name only as an alias or a host name in other stacks.
func isForeign(z *api.Zone, c *api.NameClient, name string) bool {
	owners := slices.Concat(ownersOf(z.Names, z.Hosts, c, c.Networks, name), ownersOf(z.Names, nil, c, c.Networks, strings.TrimPrefix(name, tasksPrefix)))
	return len(owners) > 0 && !slices.ContainsFunc(owners, func(n *api.Named) bool { return n.Stack == c.Stack })
}

// noteFound records the lookup of another task or service.
func (s *Server) noteFound(z *api.Zone, from client, name string, addrs []netip.Addr, allowed bool) {
	if from.names.Reach == nil || len(addrs) == 0 || slices.Contains(addrs, from.addr) {
		return
	}
	from.trace.refused = !allowed
	switch {
	case z.Pool.Contains(addrs[0]):
		s.note(api.SeenCall{From: from.addr, To: addrs[0]}, allowed, nil)
	case allowed: // a service in the nodes' network, whose addresses do not identify it
		s.note(api.SeenCall{From: from.addr, Name: name}, true, addrs)
	default:
		s.note(api.SeenCall{From: from.addr, Name: name}, false, nil)
	}
}

// ifListed returns the reply of resolve, if the client may ask for the query's name. The client may call the
// reply's addresses before it gets them, unless it could have forged them.
func (s *Server) ifListed(from client, query *dns.Msg, resolve func() *dns.Msg) *dns.Msg {
	reach, name := from.names.Reach, strings.ToLower(strings.TrimSuffix(query.Question[0].Name, "."))
	if reach == nil {
		return resolve()
	}
	// Servers look up their clients' addresses in reverse. That is not worth a rule or a report.
	lookup, notable := api.SeenCall{From: from.addr, Name: name}, query.Question[0].Qtype != dns.TypePTR
	if !mayResolve(reach, name) {
		from.trace.refused = true
		if notable {
			s.note(lookup, false, nil)
		}
		return status(query, dns.RcodeNameError)
	}
	reply := resolve()
	if notable && len(reply.Answer) > 0 {
		s.note(lookup, true, s.callable(from, reply))
	}
	return reply
}

// callable returns the addresses in a reply that a listed name may allow.
func (s *Server) callable(from client, reply *dns.Msg) (addrs []netip.Addr) {
	if from.trace.untrusted {
		return nil
	}
	for _, record := range reply.Answer {
		switch record := record.(type) {
		case *dns.A:
			addrs = append(addrs, addrFrom(record.A))
		case *dns.AAAA:
			addrs = append(addrs, addrFrom(record.AAAA))
		}
	}
	return slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !a.IsValid() || s.zone.Load().Pool.Contains(a) })
}

// LookUpAgain returns the addresses that a task's lookup of a listed name would allow now. The lookup is neither
// noted nor counted. Namespaces has the paths of the tasks' network namespaces.
func (s *Server) LookUpAgain(ctx context.Context, task netip.Addr, name string, ipv6 bool, namespaces map[api.TaskID]string) []netip.Addr {
	zone := s.zone.Load()
	if zone == nil {
		return nil
	}
	names, isTask := zone.Clients[task]
	if !isTask || names.Inside {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	from := client{addr: task, netns: namespaces[taskAt(zone, task)], names: names, trace: new(trace)}
	query := new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA)
	if ipv6 {
		query.Question[0].Qtype = dns.TypeAAAA
	}
	if hasRoute(zone, &names, name) {
		return s.callable(from, s.answerRoute(ctx, zone, from, name, query))
	}
	return s.callable(from, s.outside(ctx, from, query))
}

func addrFrom(ip []byte) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

func (s *Server) note(lookup api.SeenCall, allowed bool, addrs []netip.Addr) {
	lookup.Ports.Protocol = api.Lookup
	if !allowed {
		lookup.Refused = api.RuleReach
	}
	if err := s.NoteLookup(lookup, addrs); err != nil {
		s.Log.Error("a task cannot call an address of a name that its reach lists", "err", err)
	}
}

// taskAt returns the task on this node that has an address.
func taskAt(z *api.Zone, addr netip.Addr) api.TaskID {
	for task, at := range z.Tasks {
		if at == addr {
			return task
		}
	}
	return ""
}
