package acme

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/go-acme/lego/v5/challenge/dns01"
	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// lego's providers take neither a record's name nor its zone. They look both up with one resolver for the whole
// process, and would follow any alias and believe any internal zone. So their resolver is a guide on loopback,
// which answers with the place that orch has chosen.
var guide placeGuide

// turnPoll is the interval at which a call looks whether another call for the same record has ended.
const turnPoll = 10 * time.Millisecond

// placeGuide is a name server that knows only the records for which a provider is being called.
type placeGuide struct {
	mu      sync.Mutex
	running bool
	records map[string]*record // by name, and by origin
}

// start makes the guide lego's resolver, until the process ends. Call it before making a provider: some keep the resolver.
func (g *placeGuide) start() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running {
		return nil
	}
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("start the resolver for DNS providers: %w", err)
	}
	go func() { _ = dns.ActivateAndServe(nil, packets, g) }() // it ends only if the socket is closed
	dns01.SetDefaultClient(dns01.NewClient(&dns01.Options{RecursiveNameservers: []string{packets.LocalAddr().String()}}))
	g.running, g.records = true, map[string]*record{}
	return nil
}

// call runs a provider's Present or CleanUp for the record's place. Calls for the same place take turns.
func (r *record) call(ctx context.Context, method func(ctx context.Context, domain, token, keyAuth string) error) error {
	if !wait.Poll(ctx, turnPoll, func() bool { return guide.add(r) }) {
		return ctx.Err()
	}
	defer guide.drop(r)
	return method(ctx, r.challenge.Identifier.Value, r.challenge.Token, r.challenge.KeyAuthorization)
}

// add reports false if another record has one of the same names.
func (g *placeGuide) add(r *record) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.records[r.name] != nil || g.records[r.origin()] != nil {
		return false
	}
	g.records[r.name], g.records[r.origin()] = r, r
	return true
}

// origin returns the name at which the authority begins to look for the record.
func (r *record) origin() string {
	return challengeLabel + dns.CanonicalName(r.challenge.Identifier.Value)
}

func (g *placeGuide) drop(r *record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.records, r.name)
	delete(g.records, r.origin())
}

// ServeDNS answers lego's two questions: the alias of a challenge's name, and the zone of a record.
func (g *placeGuide) ServeDNS(w dns.ResponseWriter, req *dns.Msg) {
	reply := new(dns.Msg).SetReply(req)
	if answer := g.answer(req.Question[0]); answer != nil { // the server drops requests without a question
		reply.Answer = []dns.RR{answer}
	}
	_ = w.WriteMsg(reply)
}

func (g *placeGuide) answer(q dns.Question) dns.RR {
	g.mu.Lock()
	defer g.mu.Unlock()
	name := dns.CanonicalName(q.Name)
	header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
	r := g.records[name]
	switch {
	case r == nil:
	case q.Qtype == dns.TypeCNAME && name != r.name:
		return &dns.CNAME{Hdr: header, Target: r.name}
	case q.Qtype == dns.TypeSOA:
		header.Name = r.zone.name
		return &dns.SOA{Hdr: header, Ns: ".", Mbox: "."} // without Refresh, lego does not cache it
	}
	return nil
}
