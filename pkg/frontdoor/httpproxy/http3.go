package httpproxy

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

func (d *Door) newHTTP3(handler http.Handler, web *http.Server) *http3.Server {
	return &http3.Server{
		Handler:   handler,
		TLSConfig: http3.ConfigureTLSConfig(d.tlsConfig()),
		QUICConfig: &quic.Config{
			Allow0RTT:       false,            // early data can be replayed
			KeepAlivePeriod: 10 * time.Second, // answers may take longer than a connection may be silent
		},
		IdleTimeout: d.limits.idle,
		ConnContext: func(ctx context.Context, conn *quic.Conn) context.Context {
			d.connections.Add(1)
			context.AfterFunc(conn.Context(), func() { d.connections.Add(-1) })
			// httputil.ReverseProxy aborts an answer that the task broke off only if it finds this key.
			return context.WithValue(withPaid(ctx), http.ServerContextKey, web)
		},
		Logger: d.cfg.Log,
	}
}

// newQUIC returns the transport for HTTP/3, or nil without its port. With the cluster's key it answers packets
// of a killed front door's connections with a stateless reset (RFC 9000 10.3). Their clients then connect again.
func (d *Door) newQUIC() *quic.Transport {
	if d.cfg.QUIC == nil {
		return nil
	}
	// All front doors derive reset tokens from connection IDs with one key, so the IDs must not repeat.
	packets := &quic.Transport{Conn: d.cfg.QUIC, ConnectionIDLength: 12}
	if key := d.secrets.Load().ResetKey; len(key) == len(quic.StatelessResetKey{}) {
		packets.StatelessResetKey = new(quic.StatelessResetKey(key))
	}
	return packets
}

// serveHTTP3 accepts connections until the server shuts down. Open connections outlast it.
func serveHTTP3(server *http3.Server, packets *quic.Transport) error {
	l, err := packets.ListenEarly(server.TLSConfig, server.QUICConfig)
	if err != nil {
		return fmt.Errorf("listen for HTTP/3: %w", err)
	}
	defer l.Close()
	return server.ServeListener(l)
}
