package acme

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/pebble"
)

const (
	wildcard      = "*.example.com"
	wiki          = "wiki.lan.example.com"
	wildcardAlias = "*.example.com. CNAME home.dyndns.test."
	delegation    = "_acme-challenge.example.com. CNAME shop.own.test."
)

func hasResult(s *api.CertificateState) bool { return hasCertificate(s) || s.Failures > 0 }

// The first attempt succeeds with one record at the right place, and that record is removed.
func TestPlaceOfRecord(t *testing.T) {
	t.Parallel()
	const atApex, atWiki, atTarget = "_acme-challenge.example.com. in example.com", "_acme-challenge.wiki.lan.example.com. in example.com", "shop.own.test. in own.test"
	subzone, shadow := []string{"lan.example.com. SOA"}, []string{"example.com. SOA"}
	for _, c := range []struct {
		name, host string
		setup      dnsSetup
		want       string
	}{
		{"wildcard alias", wildcard, dnsSetup{public: []string{wildcardAlias}}, atApex},
		{"wildcard alias to the apex", wildcard, dnsSetup{public: []string{"*.example.com. CNAME example.com."}}, atApex},
		{"wildcard alias as a delegation", wildcard, dnsSetup{public: []string{"*.example.com. CNAME shop.own.test."}, hosted: []string{"own.test"}}, atTarget},
		{"delegation", wildcard, dnsSetup{public: []string{delegation}}, atTarget},
		{"delegation between wildcard aliases", wildcard, dnsSetup{public: []string{delegation, wildcardAlias, "*.own.test. CNAME home.dyndns.test."}}, atTarget},
		{"internal zone", wiki, dnsSetup{internal: subzone}, atWiki},
		{"internal zone and wildcard alias", "*." + wiki, dnsSetup{internal: subzone, public: []string{wildcardAlias}}, atWiki},
		{"internal wildcard alias", wiki, dnsSetup{internal: append(subzone, "*.lan.example.com. CNAME nas.lan.example.com.")}, atWiki},
		{"shadowed zone and wildcard alias", wildcard, dnsSetup{internal: shadow, public: []string{wildcardAlias}}, atApex},
		{"shadowed delegation", wildcard, dnsSetup{internal: shadow, public: []string{delegation}}, atTarget},
		{"public subzone", wiki, dnsSetup{public: subzone, hosted: []string{"example.com", "lan.example.com"}}, "_acme-challenge.wiki.lan.example.com. in lan.example.com"},
		{"blocked, internal zone", wiki, dnsSetup{blocked: true, internal: subzone, anyZone: true}, atWiki},
		{"blocked, wildcard alias", wildcard, dnsSetup{blocked: true, public: []string{wildcardAlias}}, atApex},
		{"blocked, shadowed zone", wildcard, dnsSetup{blocked: true, internal: shadow}, atApex},
		{"blocked, delegation", wildcard, dnsSetup{blocked: true, public: []string{delegation}}, atTarget},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newWorld(t).newInternet(c.setup)
			n.deaf.Store(true)
			n.route(api.HTTPRoute{Host: c.host})
			n.lead()
			step := time.Duration(0) // the leader sees the record, and so needs no time
			if c.setup.blocked {
				step = propagation
			}
			if state := n.passUntil(c.host, step, hasResult); state.Problem != "" {
				t.Error(state.Problem)
			}
			if diff := cmp.Diff([]string{c.want}, n.history()); diff != "" || len(n.records()) > 0 {
				t.Errorf("left %v; records (-want +got):\n%s", n.records(), diff)
			}
		})
	}
}

// Nothing shows the leader this delegation.
func TestHiddenDelegation(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{blocked: true, anycast: true, internal: []string{"example.com. SOA"}, public: []string{delegation}})
	n.route(api.HTTPRoute{Host: wildcard})
	n.lead()
	if state := n.passUntil(wildcard, propagation, hasResult); !strings.Contains(state.Problem, "reach port 53") || !strings.Contains(state.Problem, "--resolv-conf") {
		t.Errorf("the problem is %q", state.Problem)
	}
}

// Without port 53, the leader cannot tell that another provider has the name's zone. The record in the parent zone is of no use.
func TestSubzoneAtAnotherProvider(t *testing.T) {
	t.Parallel()
	subzone := []string{"lan.example.com. SOA", wiki + ". A 127.0.0.1"}
	n := newWorld(t).newInternet(dnsSetup{blocked: true, anycast: true, public: subzone})
	n.route(api.HTTPRoute{Host: wiki})
	n.lead()
	state := n.passUntil(wiki, propagation, hasResult)
	n.pass(state.RetryAt.Sub(n.now()) + time.Second)
	state = n.passUntil(wiki, propagation, func(s *api.CertificateState) bool { return hasCertificate(s) || s.Failures > 1 })
	if !hasCertificate(&state) {
		t.Errorf("the second attempt: %s", state.Problem)
	}
}

// A record below a name takes that name out of a wildcard's reach. So DNS validates it only if HTTP cannot.
func TestNameFromWildcard(t *testing.T) {
	t.Parallel()
	for _, record := range []string{wildcardAlias, "*.example.com. A 127.0.0.1"} {
		n := newWorld(t).newInternet(dnsSetup{public: []string{record}})
		n.route(api.HTTPRoute{Host: host})
		stop := n.lead()
		n.await(host, "a certificate", hasCertificate)
		if written := n.history(); len(written) > 0 {
			t.Errorf("%s: the name had no address because of %v", record, written)
		}
		n.deaf.Store(true)
		n.route(api.HTTPRoute{Host: wiki})
		state := n.await(wiki, "a refusal", hasResult)
		n.pass(state.RetryAt.Sub(n.now()) + time.Second)
		n.await(wiki, "a certificate", hasCertificate)
		stop()
	}
}

// The site near the cluster has a new record at once, and the authority's site after 45 s.
func TestAnycast(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{anycast: true})
	n.route(api.HTTPRoute{Host: wildcard})
	n.lead()
	state := n.passUntil(wildcard, 30*time.Second, hasResult)
	n.pass(state.RetryAt.Sub(n.now()) + time.Second)
	n.until("a second record", func() bool { return len(n.history()) == 2 && n.waiting() == 1 })
	for range 9 {
		time.Sleep(poll) // lets an impatient leader act
		n.pass(5 * time.Second)
	}
	n.spread()
	state = n.passUntil(wildcard, 15*time.Second, func(s *api.CertificateState) bool { return hasCertificate(s) || s.Failures > 1 })
	if state.Problem != "" || len(n.records()) > 0 {
		t.Errorf("left %v; the problem is %q", n.records(), state.Problem)
	}
}

func TestNamesWaitTogether(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{anycast: true})
	var routes []api.HTTPRoute
	for i := range 7 { // more than may call the authority at once
		routes = append(routes, api.HTTPRoute{Host: fmt.Sprintf("s%d.example.com", i)})
	}
	n.route(routes...)
	n.lead()
	n.until("all records", func() bool { return n.waiting() == len(routes) })
	n.spread()
	for _, route := range routes {
		n.passUntil(route.Host, anycastLag.First, hasCertificate)
	}
	if len(n.Orders()) != len(routes) || len(n.records()) > 0 {
		t.Errorf("%d orders have left %v", len(n.Orders()), n.records())
	}
}

// The next leader continues the order, and waits for its own record.
func TestLeaderLostDuringWait(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{anycast: true, public: []string{wildcardAlias}, internal: []string{"example.com. SOA"}})
	n.route(api.HTTPRoute{Host: wildcard})
	stop := n.lead()
	n.until("a record", func() bool { return n.waiting() == 1 })
	stop()
	if left := n.records(); len(left) > 0 {
		t.Errorf("the first leader has left %v", left)
	}
	n.lead()
	n.until("a second record", func() bool { return n.waiting() == 1 })
	n.spread()
	n.passUntil(wildcard, anycastLag.First, hasCertificate)
	n.expect(pebble.Order{Host: wildcard})
	if left := n.records(); len(left) > 0 {
		t.Errorf("the second leader has left %v", left)
	}
}

// A former leader's clean-up can come late, and remove the record that the present leader has seen.
func TestRecordVanishes(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{anycast: true})
	n.route(api.HTTPRoute{Host: wildcard})
	n.lead()
	n.until("a look at the record", n.shown.Load)
	n.mu.Lock()
	clear(n.created)
	n.mu.Unlock()
	n.passUntil(wildcard, time.Second, func(s *api.CertificateState) bool { return len(n.records()) > 0 || hasResult(s) })
	n.spread()
	if state := n.passUntil(wildcard, anycastLag.First, hasResult); state.Problem != "" {
		t.Error(state.Problem)
	}
}

// The check before an HTTP challenge finds a name that an internal zone lacks.
func TestAddressInShadowedZone(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{internal: []string{"example.com. SOA"}, public: []string{host + ". A 127.0.0.1"}})
	m := New(Config{})
	n.adjust(m)
	if addrs := m.addrsInZone(t.Context(), n.state.Snapshot(), host); len(addrs) != 1 || addrs[0] != loopback {
		t.Errorf("got %v", addrs)
	}
}

// Some routers answer all queries to port 53 themselves.
func TestInterceptedQueries(t *testing.T) {
	t.Parallel()
	n := newWorld(t).newInternet(dnsSetup{internal: []string{"lan.example.com. SOA"}})
	router := n.serveDNS(func(reply *dns.Msg) { reply.RecursionAvailable = true; n.resolve(reply) })
	m := New(Config{})
	n.adjust(m)
	m.servers = func(context.Context, string) ([]string, error) { return []string{router}, nil }
	if found, err := m.publicZone(t.Context(), wiki+"."); err == nil {
		t.Errorf("the public zone is %s", found.name)
	}
}

// An own name server gets the update for the public zone. If it has only an internal zone, it gets one for that.
func TestZoneOfUpdate(t *testing.T) {
	t.Parallel()
	w := &world{T: t}
	for want, zones := range map[string][]string{
		"example.com.":     {"example.com. SOA", "lan.example.com. SOA"},
		"lan.example.com.": {"lan.example.com. SOA"},
	} {
		records, updated := w.parse(zones), make(chan string, 2)
		server := w.serveDNS(func(reply *dns.Msg) {
			switch zone := reply.Question[0].Name; {
			case reply.Opcode != dns.OpcodeUpdate:
				answerFrom(records, reply)
			case len(recordsOf[*dns.SOA](records, zone)) == 0:
				reply.Rcode = dns.RcodeNotAuth
			default:
				updated <- zone
			}
		})
		if err := guide.start(); err != nil {
			t.Fatal(err)
		}
		c := &acme.Challenge{Identifier: acme.Identifier{Value: wiki}}
		if _, err := present(t.Context(), &updater{Nameserver: server}, c, []place{{name: challengeLabel + wiki + ".", zone: zone{name: "example.com."}}}); err != nil {
			t.Fatal(err)
		}
		if got := <-updated; got != want {
			t.Errorf("updated %s, want %s", got, want)
		}
	}
}
