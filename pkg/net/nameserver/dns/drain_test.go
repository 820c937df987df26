package dns_test

import (
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// watchedListener tells when it is closed. Its connections have no idle timeout, which a slow machine could reach.
type watchedListener struct {
	net.Listener
	closed func()
}

func (l watchedListener) Close() error {
	defer l.closed()
	return l.Listener.Close()
}

func (l watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return patientConn{conn}, err
}

type patientConn struct{ net.Conn }

func (c patientConn) SetReadDeadline(at time.Time) error {
	return c.Conn.SetReadDeadline(at.Add(time.Hour))
}

// A server that drains answers the query that it has read, and further queries of an open connection.
func TestDrain(t *testing.T) {
	for network, names := range map[string][]string{"udp": {"example.com."}, "tcp": {"example.com.", "web."}} {
		t.Run(network, func(t *testing.T) {
			sockets, addr := listen(t, webTask)
			drain, draining := make(chan struct{}), make(chan struct{})
			sockets.Streams = watchedListener{sockets.Streams, sync.OnceFunc(func() { close(draining) })}
			server := dns.New(dns.Config{Log: slog.New(slog.DiscardHandler), Upstreams: func() ([]string, error) {
				close(drain)
				<-draining
				return nil, nil
			}})
			server.Set(*blogZone())
			ended := make(chan error, 1)
			go func() { ended <- server.Serve(t.Context(), sockets, drain) }()

			client := &mdns.Client{Net: network, Timeout: time.Minute}
			conn, err := client.Dial(addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			for _, name := range names {
				if _, _, err := client.ExchangeWithConn(new(mdns.Msg).SetQuestion(name, mdns.TypeA), conn); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			conn.Close()
			if err := <-ended; err != nil {
				t.Errorf("Serve: %v", err)
			}
		})
	}
}
