package dns

import (
	"context"

	"github.com/miekg/dns"
)

// search looks for a name with one label in the client's search domains.
//
// Clients have the option "ndots:0", so they first ask for the plain name, which may be a service. With
// this option, musl (Alpine) never tries the search domains itself. Without it, musl cannot resolve
// services while the upstreams fail. So the server searches.
func (s *Server) search(ctx context.Context, from client, query *dns.Msg) *dns.Msg {
	label, domains := query.Question[0].Name, from.names.Search
	if len(domains) == 0 && s.Search != nil {
		domains = s.Search()
	}
	failed := dns.RcodeNameError
	for _, domain := range domains {
		if domain == "." { // stands for "no search domain"
			continue
		}
		longer := query.Copy()
		longer.Question[0].Name = label + dns.Fqdn(domain)
		reply := s.ifListed(from, longer, func() *dns.Msg { return s.outside(ctx, from, longer) })
		if reply.Rcode != dns.RcodeSuccess {
			if reply.Rcode != dns.RcodeNameError {
				failed = reply.Rcode // the name may exist
			}
			continue
		}
		reply.Question = query.Question
		if len(reply.Answer) > 0 {
			reply.Answer = append([]dns.RR{&dns.CNAME{
				Hdr:    dns.RR_Header{Name: label, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: ttl},
				Target: longer.Question[0].Name,
			}}, reply.Answer...)
		}
		return reply
	}
	return status(query, failed)
}
