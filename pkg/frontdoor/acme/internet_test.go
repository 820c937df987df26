package acme

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

// dnsSetup describes the DNS around a cluster. Records are lines of a zone file. "NAME SOA" begins a zone.
type dnsSetup struct {
	public   []string // besides the zones example.com, own.test and dyndns.test
	internal []string // only at the leader's resolver
	hosted   []string // the zones of the provider's account; nil: example.com and own.test
	anyZone  bool     // the cluster's DNS account names no zone
	blocked  bool     // the leader reaches no public name server
	anycast  bool     // the authority's site gets records only by spread, and the managers allow for that
}

// internet is a DNS provider, the public name servers and the leader's resolver, on loopback. The world's own name
// server is the site that the authority asks.
type internet struct {
	*world
	dnsSetup
	internalRecords []dns.RR
	manager         *Manager    // the last leader
	shown           atomic.Bool // a name server has shown a created record

	mu      sync.Mutex
	fixed   []dns.RR
	created map[int]dns.RR // by the provider's ID
	written []string       // each created record, as "NAME in ZONE"
}

// newInternet gives a world a public authority, and an account at a provider with the API of DigitalOcean.
func (w *world) newInternet(setup dnsSetup) *internet {
	n := &internet{world: w, dnsSetup: setup, created: map[int]dns.RR{}, internalRecords: w.parse(setup.internal)}
	n.fixed = w.parse(append([]string{"example.com. SOA", "own.test. SOA", "dyndns.test. SOA"}, setup.public...))
	if n.hosted == nil {
		n.hosted = []string{"example.com", "own.test"}
	}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /v2/domains/{zone}/records", n.create)
	routes.HandleFunc("DELETE /v2/domains/{zone}/records/{id}", n.delete)
	provider := httptest.NewServer(routes)
	w.Cleanup(provider.Close)
	w.secret("dns", fmt.Sprintf(`{"AuthToken":"x","BaseURL":%q}`, provider.URL))
	n.addAccount()

	top, public, resolver := w.serveDNS(n.refer), w.serveDNS(n.answerInPublic), w.serveDNS(n.resolve)
	if setup.blocked {
		top = w.serveDNS(func(reply *dns.Msg) { reply.Rcode = dns.RcodeRefused })
		public = top
	}
	w.adjust = func(m *Manager) {
		m.isPublic = func(*api.HTTPSettings) bool { return true }
		m.resolvers = func() []string { return []string{resolver} }
		m.serverAt = func(netip.Addr) string { return public }
		m.servers = func(_ context.Context, zone string) ([]string, error) {
			switch {
			case dns.CountLabel(zone) == 1:
				return []string{top}, nil
			case zoneOf(n.internalRecords, zone) != "":
				return []string{resolver}, nil
			}
			return []string{public}, nil
		}
		if setup.anycast {
			m.lag = anycastLag
		}
		n.manager = m
	}
	return n
}

func (n *internet) addAccount() {
	account := api.DNSAccount{Zone: "example.com", Provider: "digitalocean", Secret: "dns"}
	if n.anyZone {
		account.Zone = ""
	}
	n.set(func(s *api.HTTPSettings) { s.DNS = []api.DNSAccount{account} })
}

func (w *world) parse(lines []string) (records []dns.RR) {
	for _, line := range lines {
		rr, err := dns.NewRR(strings.Replace(line, " SOA", " SOA ns. admin. 1 3600 1 1 1", 1))
		if err != nil {
			w.Fatal(err)
		}
		records = append(records, rr)
	}
	return records
}

// serveDNS runs a name server, and returns its address.
func (w *world) serveDNS(answer func(reply *dns.Msg)) string {
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		w.Fatal(err)
	}
	server := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(res dns.ResponseWriter, req *dns.Msg) {
		reply := new(dns.Msg).SetReply(req)
		answer(reply)
		_ = res.WriteMsg(reply)
	})}
	server.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept } // also updates
	var served sync.WaitGroup
	served.Go(func() { _ = server.ActivateAndServe() })
	w.Cleanup(func() { packets.Close(); served.Wait() })
	return packets.LocalAddr().String()
}

// zoneOf returns the outermost zone among records that contains a name, or "".
func zoneOf(records []dns.RR, name string) string {
	for _, rr := range records {
		if rr.Header().Rrtype == dns.TypeSOA && dns.IsSubDomain(rr.Header().Name, name) {
			return rr.Header().Name
		}
	}
	return ""
}

// answerFrom answers as an authoritative name server, with wildcards as in RFC 4592.
func answerFrom(records []dns.RR, reply *dns.Msg) {
	q := reply.Question[0]
	exists := func(name string) bool {
		return slices.ContainsFunc(records, func(rr dns.RR) bool { return dns.IsSubDomain(name, rr.Header().Name) })
	}
	source := q.Name
	for encloser := q.Name; encloser != "" && !exists(encloser); source = "*." + encloser {
		_, encloser, _ = strings.Cut(encloser, ".")
	}
	for _, rr := range recordsOf[dns.RR](records, source) {
		if kind := rr.Header().Rrtype; kind == q.Qtype || kind == dns.TypeCNAME {
			rr = dns.Copy(rr)
			rr.Header().Name = q.Name
			reply.Answer = append(reply.Answer, rr)
		}
	}
}

// refer answers as the name server of a top-level domain.
func (n *internet) refer(reply *dns.Msg) {
	if zone := zoneOf(n.fixed, reply.Question[0].Name); zone != "" {
		reply.Ns, reply.Extra = n.parse([]string{zone + " NS ns." + zone}), n.parse([]string{"ns." + zone + " A 127.0.0.1"})
	}
}

func (n *internet) answerInPublic(reply *dns.Msg) {
	answerFrom(slices.Concat(n.fixed, n.records()), reply)
	if len(recordsOf[*dns.TXT](reply.Answer, reply.Question[0].Name)) > 0 {
		n.shown.Store(true)
	}
}

func (n *internet) resolve(reply *dns.Msg) {
	if zoneOf(n.internalRecords, reply.Question[0].Name) != "" {
		answerFrom(n.internalRecords, reply)
	} else {
		n.answerInPublic(reply)
	}
}

// records returns the records that the provider has created and not deleted.
func (n *internet) records() []dns.RR {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.created))
}

// history returns all records that the provider has created.
func (n *internet) history() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.written)
}

func (n *internet) create(res http.ResponseWriter, req *http.Request) {
	var record struct{ Name, Data string }
	if !slices.Contains(n.hosted, req.PathValue("zone")) || json.NewDecoder(req.Body).Decode(&record) != nil {
		http.Error(res, `{"id":"not_found","message":"no such zone"}`, http.StatusNotFound)
		return
	}
	n.mu.Lock()
	n.written = append(n.written, record.Name+" in "+req.PathValue("zone"))
	id := len(n.written)
	n.created[id] = n.parse([]string{record.Name + " TXT " + record.Data})[0]
	n.mu.Unlock()
	if !n.anycast {
		n.spread()
	}
	fmt.Fprintf(res, `{"domain_record":{"id":%d}}`, id)
}

func (n *internet) delete(res http.ResponseWriter, req *http.Request) {
	id, err := strconv.Atoi(req.PathValue("id"))
	if err != nil || !slices.Contains(n.hosted, req.PathValue("zone")) {
		http.NotFound(res, req)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.created, id)
}

// spread gives the authority's site the values that a resolver finds for the challenges of the cluster's names.
func (n *internet) spread() {
	update := new(dns.Msg).SetUpdate(pebble.Zone)
	for _, route := range n.state.Snapshot().Services["web"].Spec.HTTP {
		name := challengeLabel + strings.TrimPrefix(route.Host, "*.") + "."
		for at := name; at != ""; {
			reply := new(dns.Msg).SetQuestion(at, dns.TypeTXT)
			n.answerInPublic(reply)
			for _, txt := range recordsOf[*dns.TXT](reply.Answer, at) {
				txt.Hdr.Name = name
				update.Insert([]dns.RR{txt})
			}
			at = aliasIn(reply, at)
		}
	}
	if _, _, err := (&dns.Client{Net: "tcp"}).Exchange(update, n.DNS.Addr); err != nil {
		n.Error(err)
	}
}

// waiting returns how many jobs of the last leader wait for name servers.
func (n *internet) waiting() (jobs int) {
	n.manager.mu.Lock()
	defer n.manager.mu.Unlock()
	for _, stage := range n.manager.busy {
		if stage == certs.Waiting {
			jobs++
		}
	}
	return jobs
}

// passUntil lets the managers' time pass in steps, until the state of a name satisfies a condition.
func (n *internet) passUntil(name string, step time.Duration, is func(*api.CertificateState) bool) (state api.CertificateState) {
	n.Helper()
	ctx, cancel := context.WithTimeout(n.Context(), waitLimit)
	defer cancel()
	if !wait.Poll(ctx, poll, func() bool {
		if n.waiting() > 0 {
			n.pass(step)
		}
		state = certs.State(n.state.Snapshot(), name)
		return is(&state)
	}) {
		n.Fatalf("%s: timeout; problem %q", name, state.Problem)
	}
	return state
}
