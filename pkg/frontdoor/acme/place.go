package acme

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	challengeLabel = "_acme-challenge."
	// unusedLabel has no records of its own in any zone, so only a wildcard answers for it.
	unusedLabel = "_orch-wildcard-test."
	// maxAliases limits a chain of aliases, which may be a loop.
	maxAliases = 8
)

// place is where the record of a challenge can go.
type place struct {
	name string // fully qualified
	zone zone
	// hides: a record here takes the host name out of a wildcard record's reach (RFC 4592, 2.2.2). The host name has
	// no address for as long as the record exists.
	hides bool
}

// prefersHTTP reports whether the HTTP challenge gets the attempt after so many refusals. Only the authority's refusal
// shows that port 80 is closed to the outside, or that the leader has guessed a zone wrong. The challenges then take turns.
func (p place) prefersHTTP(refusals int) bool {
	if p.hides {
		return refusals == 0
	}
	return p.zone.doubt != nil && refusals%2 == 1
}

// places returns the places for the record of a domain's challenge, the best one first. It returns at least one.
//
// An alias of _acme-challenge delegates the challenge to its target. A wildcard alias, such as *.example.com to a
// dynamic DNS name, is rarely meant so, and a record at _acme-challenge overrides it. Its target comes last.
func (m *Manager) places(ctx context.Context, settings *api.HTTPSettings, domain string) []place {
	domain = dns.CanonicalName(domain)
	var places []place
	name := challengeLabel + domain
	for left := maxAliases; ; left-- {
		zones := m.zones(ctx, settings, name)
		target, wildcard := m.alias(ctx, zones[0], name)
		isLast := target == "" || left == 0
		if isLast || wildcard {
			for _, z := range zones {
				isBelowApex := name == challengeLabel+domain && domain != z.name
				places = append(places, place{name: name, zone: z, hides: isBelowApex && (wildcard || hasWildcard(ctx, z, domain))})
			}
		}
		if isLast {
			return places
		}
		name = target
	}
}

// alias returns the target of a name's alias, or "". The zone's name servers decide. The resolver is asked too,
// because the name servers may be out of reach.
func (m *Manager) alias(ctx context.Context, z zone, name string) (target string, wildcard bool) {
	ask := func(name string) (*dns.Msg, error) { return askServers(ctx, z.servers, name, dns.TypeCNAME) }
	reply, err := ask(name)
	if err != nil || (!z.public && aliasIn(reply, name) == "") {
		ask = func(name string) (*dns.Msg, error) { return m.askResolver(ctx, name, dns.TypeCNAME) }
		reply, err = ask(name)
	}
	if err != nil || aliasIn(reply, name) == "" {
		return "", false
	}
	target = aliasIn(reply, name)
	_, parent, _ := strings.Cut(name, ".")
	sibling := unusedLabel + parent
	reply, err = ask(sibling)
	return target, err != nil || aliasIn(reply, sibling) == target
}

func aliasIn(reply *dns.Msg, name string) string {
	if aliases := recordsOf[*dns.CNAME](reply.Answer, name); len(aliases) > 0 {
		return dns.CanonicalName(aliases[0].Target)
	}
	return ""
}

// hasWildcard reports whether a wildcard gives addresses to the names below a domain.
func hasWildcard(ctx context.Context, z zone, domain string) bool {
	return slices.ContainsFunc([]uint16{dns.TypeA, dns.TypeAAAA}, func(kind uint16) bool {
		reply, err := askServers(ctx, z.servers, unusedLabel+domain, kind)
		return err == nil && len(reply.Answer) > 0
	})
}

// lookUp returns nil if all name servers of the zone have the record.
func (r *record) lookUp(ctx context.Context) error {
	if len(r.zone.servers) == 0 {
		return fmt.Errorf("the zone %s has no known name server", r.zone.name)
	}
	value := r.challenge.DNS01KeyAuthorization()
	for _, server := range r.zone.servers {
		reply, err := askServers(ctx, []string{server}, r.name, dns.TypeTXT)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(recordsOf[*dns.TXT](reply.Answer, r.name), func(txt *dns.TXT) bool { return strings.Join(txt.Txt, "") == value }) {
			return fmt.Errorf("the name server %s does not have %s", server, r.name)
		}
	}
	return nil
}
