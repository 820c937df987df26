package httpproxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

// health answers the checks of load balancers, for any host name. They are neither logged nor counted.
//
// A check is about the node that the load balancer called. That may be another node: a drained node has no front
// door, and forwards its ports.
func (d *Door) health(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != api.DoorHealthPath {
			next.ServeHTTP(w, r)
			return
		}
		d.announce(w, r)
		if drained := d.table.Load().drained; len(drained) > 0 && slices.Contains(drained, d.ingress(r.Context())) {
			answer(w, r, http.StatusServiceUnavailable, "This node is drained.")
			return
		}
		answer(w, r, http.StatusOK, "This node takes requests.")
	})
}

type connKey struct{}

// withConn makes a client's TCP connection available to its requests.
func withConn(ctx context.Context, client net.Conn) context.Context {
	if secure, ok := client.(*tls.Conn); ok {
		client = secure.NetConn()
	}
	if balanced, ok := client.(*balancedConn); ok {
		client = balanced.conn // has the proxy's own address
	}
	return context.WithValue(withPaid(ctx), connKey{}, client)
}

// tlsConnOf returns the TCP connection of a request that came by TLS, or nil.
func tlsConnOf(r *http.Request) *conn {
	if r.TLS == nil {
		return nil
	}
	c, _ := r.Context().Value(connKey{}).(*conn)
	return c
}

// ingressTimeout is below the timeouts of usual health checks.
const ingressTimeout = time.Second

// ingress asks the daemon at which node a request entered the cluster. The address is invalid if that is unknown.
func (d *Door) ingress(ctx context.Context) netip.Addr {
	client, ok := ctx.Value(connKey{}).(net.Conn)
	if !ok {
		return netip.Addr{}
	}
	daemon, err := net.DialTimeout("unix", d.socket, ingressTimeout)
	if err != nil {
		return netip.Addr{}
	}
	defer daemon.Close()
	question := wire.FromDoor{Ingress: &wire.Connection{Client: addrPortOf(client.RemoteAddr()), Door: addrPortOf(client.LocalAddr())}}
	var reply wire.ToDoor
	if daemon.SetDeadline(time.Now().Add(ingressTimeout)) != nil || json.NewEncoder(daemon).Encode(question) != nil || json.NewDecoder(daemon).Decode(&reply) != nil {
		return netip.Addr{}
	}
	return reply.Ingress
}
