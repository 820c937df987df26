package dns

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// ttl of the cluster's names, in seconds. Clients must not cache them: an outdated address costs
	// a failed request, and a query to the node's own server only microseconds.
	ttl = 0

	// maxUDP is the largest reply by UDP, in bytes (recommended by DNS flag day 2020). It fits into
	// one packet of an overlay network. Clients repeat a query by TCP after a truncated reply.
	maxUDP = 1232

	// firstZoneWait is how long queries wait for the first zone, if the process has started without one.
	// It is less than the time after which clients repeat a query.
	firstZoneWait = 4 * time.Second
)

type Config struct {
	// Do runs fn in a network namespace, to which the sockets that fn creates belong.
	Do func(netns string, fn func() error) error
	// Upstreams returns the name servers for names outside the cluster, as ADDRESS:PORT, in the order
	// in which to try them. It is called for each query.
	Upstreams func() ([]string, error)
	// Search returns the node's search domains. It is called for each name that needs them. It may be
	// nil.
	Search func() []string
	// NoteLookup gets each lookup of a task with a reach, with the addresses outside the cluster that it has found.
	NoteLookup func(lookup api.SeenCall, addrs []netip.Addr) error
	Log        *slog.Logger
}

// Server answers the tasks of one node.
type Server struct {
	Config
	forwarding chan struct{} // has a value for each query that waits for an upstream
	zone       atomic.Pointer[api.Zone]
	hasZone    chan struct{} // closed by the first Set
	firstZone  sync.Once
	counter    counter
}

func New(cfg Config) *Server {
	return &Server{
		Config:     cfg,
		forwarding: make(chan struct{}, maxForwarded),
		hasZone:    make(chan struct{}),
		counter:    counter{tasks: map[api.TaskID]*Counts{}, services: Stats{}},
	}
}

// Set replaces the zone. The caller must not modify it afterwards.
func (s *Server) Set(zone api.Zone) {
	s.zone.Store(&zone)
	s.firstZone.Do(func() { close(s.hasZone) })
}

// client is the sender of a query.
type client struct {
	task  api.TaskID
	addr  netip.Addr // the task's, according to the zone
	netns string
	names api.NameClient // the client's networks, stack and upstream servers
	trace *trace         // of the query
}

// serve answers a query.
func (s *Server) serve(ctx context.Context, from client, w dns.ResponseWriter, query *dns.Msg) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	reply := s.answer(ctx, from, query)
	if _, overUDP := w.RemoteAddr().(*net.UDPAddr); overUDP {
		reply.Truncate(packetSize(query))
	} else {
		reply.Truncate(dns.MaxMsgSize)
		reply.Truncated = false // there is no other way to ask for the rest, and some clients would refuse the reply
	}
	if err := w.WriteMsg(reply); err != nil && !errors.Is(err, net.ErrClosed) {
		s.Log.Debug("cannot send a DNS reply", "task", from.task, "err", err)
	}
}

// packetSize returns the limit of a reply by UDP, in bytes.
func packetSize(query *dns.Msg) int {
	if opt := query.IsEdns0(); opt != nil {
		return min(max(int(opt.UDPSize()), dns.MinMsgSize), maxUDP)
	}
	return dns.MinMsgSize
}

// answer returns the reply to a query, and counts it.
func (s *Server) answer(ctx context.Context, from client, query *dns.Msg) *dns.Msg {
	from.trace = new(trace)
	reply := s.resolve(ctx, from, query)
	s.counter.count(from.task, from.trace, reply.Rcode)
	return reply
}

// resolve returns the reply to a query. A task gets the names on its networks, and none if the zone lacks it.
func (s *Server) resolve(ctx context.Context, from client, query *dns.Msg) *dns.Msg {
	if query.Opcode != dns.OpcodeQuery || len(query.Question) != 1 {
		return status(query, dns.RcodeNotImplemented)
	}
	select {
	case <-s.hasZone:
	case <-ctx.Done():
		return status(query, dns.RcodeServerFailure)
	case <-time.After(firstZoneWait):
		return status(query, dns.RcodeServerFailure)
	}
	zone := s.zone.Load()
	from.addr = zone.Tasks[from.task]
	var isTask bool
	if from.names, isTask = zone.Clients[from.addr]; !isTask {
		return status(query, dns.RcodeRefused)
	}
	question := query.Question[0]
	name := strings.ToLower(strings.TrimSuffix(question.Name, "."))
	addrs, found := lookup(zone, &from.names, from.addr, name)
	reversed, isReverse := reverseAddr(zone, name)
	switch {
	case question.Qclass != dns.ClassINET:
		return status(query, dns.RcodeNotImplemented)
	case isReverse && zone.Pool.Contains(reversed):
		return pointer(query, nameOf(zone, &from.names, from.addr, reversed))
	case found:
		return s.answerFound(ctx, zone, from, name, addrs, query)
	}
	return s.answerUnknown(ctx, zone, from, name, query)
}

// answerUnknown answers for a name that stands for no service or task.
func (s *Server) answerUnknown(ctx context.Context, zone *api.Zone, from client, name string, query *dns.Msg) *dns.Msg {
	switch {
	case hasRoute(zone, &from.names, name):
		return s.ifListed(from, query, func() *dns.Msg { return s.answerRoute(ctx, zone, from, name, query) })
	case from.names.Inside, strings.HasPrefix(name, tasksPrefix) && ours(name):
		return status(query, dns.RcodeNameError)
	case ours(name):
		return s.search(ctx, from, query)
	}
	return s.ifListed(from, query, func() *dns.Msg { return s.outside(ctx, from, query) })
}

// outside asks the upstreams.
func (s *Server) outside(ctx context.Context, from client, query *dns.Msg) *dns.Msg {
	began := time.Now()
	from.trace.forwarded, from.trace.untrusted = true, false
	reply, err := s.forward(ctx, from, query)
	from.trace.waited += time.Since(began)
	if err != nil {
		s.Log.Debug("cannot resolve a name", "name", query.Question[0].Name, "err", err)
		return status(query, dns.RcodeServerFailure)
	}
	return reply
}

// status returns a reply without records.
func status(query *dns.Msg, code int) *dns.Msg {
	reply := new(dns.Msg)
	reply.SetRcode(query, code)
	reply.RecursionAvailable = true
	if opt := query.IsEdns0(); opt != nil {
		reply.SetEdns0(maxUDP, false)
	}
	return reply
}

// addresses returns a reply with A records in random order, because many clients use the first.
func addresses(query *dns.Msg, addrs []netip.Addr) *dns.Msg {
	reply := status(query, dns.RcodeSuccess)
	reply.Authoritative = true
	addrs = slices.Clone(addrs)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	for _, addr := range addrs {
		reply.Answer = append(reply.Answer, &dns.A{
			Hdr: dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: ttl},
			A:   addr.AsSlice(),
		})
	}
	return reply
}
