package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
)

// Sockets are a UDP and a TCP socket at which the server answers.
type Sockets struct {
	Packets net.PacketConn
	Streams net.Listener
	// Task is the sender of all queries, and NetNS the path of its network namespace.
	Task  api.TaskID
	NetNS string
}

func (k Sockets) Close() error { return errors.Join(k.Packets.Close(), k.Streams.Close()) }

// Serve answers queries at the sockets until ctx ends, and closes the sockets.
//
// Closing drain starts a graceful shutdown: new datagrams and connections are left to another process with the same
// sockets. Serve then returns when its queries are answered and its connections have ended.
func (s *Server) Serve(ctx context.Context, k Sockets, drain <-chan struct{}) error {
	defer k.Close()
	group, ctx := errgroup.WithContext(ctx)
	accepting, stopAccepting := context.WithCancel(ctx)
	defer stopAccepting()
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		s.serve(ctx, client{task: k.Task, netns: k.NetNS}, w, query)
	})
	udp := &dns.Server{PacketConn: k.Packets, Handler: handler, ReadTimeout: time.Hour} // each timeout only wakes the server up
	tcp := &dns.Server{Listener: k.Streams, Handler: handler}
	// Shutdown has no effect before the start.
	udp.NotifyStartedFunc = func() { context.AfterFunc(accepting, func() { _ = udp.Shutdown() }) }
	tcp.NotifyStartedFunc = func() {
		context.AfterFunc(accepting, func() { _ = k.Streams.Close() })
		context.AfterFunc(ctx, func() { _ = tcp.Shutdown() })
	}
	for _, server := range []*dns.Server{udp, tcp} {
		group.Go(func() error {
			if err := server.ActivateAndServe(); err != nil && accepting.Err() == nil {
				return fmt.Errorf("serve DNS: %w", err)
			}
			return nil
		})
	}
	select {
	case <-drain:
		stopAccepting()
	case <-ctx.Done():
	}
	return group.Wait()
}
