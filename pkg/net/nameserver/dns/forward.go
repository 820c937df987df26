package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// queryTimeout limits the time for a reply. Clients repeat the query after 5 s
	// (resolv.conf(5)).
	queryTimeout = 5 * time.Second
	// upstreamTimeout limits one upstream. Then the next is tried.
	upstreamTimeout = 2 * time.Second
	// trialTimeout limits the task's part of fromTaskOrNode. The node then asks with the full time.
	trialTimeout = 300 * time.Millisecond
	// maxForwarded limits concurrent queries to upstreams. Each uses a socket.
	maxForwarded = 512
)

// forward asks the client's upstreams, or else the node's, in order. It returns the first reply that reports no failure.
func (s *Server) forward(ctx context.Context, from client, query *dns.Msg) (*dns.Msg, error) {
	select {
	case s.forwarding <- struct{}{}:
		defer func() { <-s.forwarding }()
	default:
		return nil, fmt.Errorf("more than %d concurrent queries", maxForwarded)
	}
	errs := []error{errors.New("no upstream has answered")}
	upstreams := from.names.Upstreams
	if len(upstreams) == 0 {
		var err error
		upstreams, err = s.Upstreams()
		errs = append(errs, err)
	}
	for i, upstream := range upstreams {
		reply, err := s.ask(ctx, from, s.originOf(from, upstream, i == 0), upstream, query)
		if err == nil {
			return reply, nil
		}
		from.trace.timedOut = errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
		errs = append(errs, fmt.Errorf("query %s: %w", upstream, err))
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// ask sends a query to one upstream.
func (s *Server) ask(ctx context.Context, from client, origin origin, upstream string, query *dns.Msg) (*dns.Msg, error) {
	if origin == fromNode {
		return s.exchange(ctx, "", upstream, query, upstreamTimeout)
	}
	timeout := upstreamTimeout
	if origin == fromTaskOrNode {
		timeout = trialTimeout
	}
	reply, err := s.exchange(ctx, from.netns, upstream, query, timeout)
	if err == nil {
		// With a loopback address, the compose file has made the task its own name server.
		from.trace.untrusted = len(reply.Answer) > 0 && !netip.MustParseAddrPort(upstream).Addr().IsLoopback()
		return reply, nil
	}
	if origin == fromTask || origin == fromTaskOrNode && wasNotSent(err) {
		return nil, err
	}
	return s.exchange(ctx, "", upstream, query, upstreamTimeout)
}

// wasNotSent reports whether the sender's own routes or firewall have stopped a query, as the kill switch of a VPN does.
func wasNotSent(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Net == "udp" && failed.Op != "read"
}

// dial connects to an upstream from a network namespace, or from the node if netns is empty.
func (s *Server) dial(ctx context.Context, client *dns.Client, netns, upstream string) (conn *dns.Conn, err error) {
	if netns == "" {
		return client.DialContext(ctx, upstream)
	}
	err = s.Do(netns, func() error {
		conn, err = client.DialContext(ctx, upstream)
		return err
	})
	return conn, err
}

// exchange sends a query by UDP, and again by TCP if the reply was truncated. A reply that reports a failure is an error.
func (s *Server) exchange(ctx context.Context, netns, upstream string, query *dns.Msg, timeout time.Duration) (*dns.Msg, error) {
	question := query.Copy()
	question.Id = dns.Id() // it protects from forged replies, so a task must not choose it
	var reply *dns.Msg
	for _, network := range []string{"udp", "tcp"} {
		client := &dns.Client{Net: network, DialTimeout: timeout, WriteTimeout: upstreamTimeout, ReadTimeout: timeout}
		conn, err := s.dial(ctx, client, netns, upstream)
		if err != nil {
			return nil, err
		}
		reply, _, err = client.ExchangeWithConnContext(ctx, question, conn)
		conn.Close()
		if err != nil {
			return nil, err
		}
		if !reply.Truncated {
			break
		}
	}
	if err := readdress(reply, query); err != nil {
		return nil, err
	}
	if reply.Rcode == dns.RcodeServerFailure || reply.Rcode == dns.RcodeRefused {
		return nil, errors.New(dns.RcodeToString[reply.Rcode])
	}
	return reply, nil
}

// readdress turns an upstream's reply into the reply to the client's query.
func readdress(reply, query *dns.Msg) error {
	if !reply.Response || reply.Opcode != dns.OpcodeQuery {
		return errors.New("the message is not a reply")
	}
	asked := query.Question[0]
	if len(reply.Question) != 1 || reply.Question[0].Qtype != asked.Qtype || !strings.EqualFold(reply.Question[0].Name, asked.Name) {
		return errors.New("the reply is to another question")
	}
	reply.Id, reply.Question = query.Id, query.Question
	return nil
}
