package httpproxy

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/pires/go-proxyproto"
)

// dialAsClient tells the task the client's address first, by PROXY protocol version 2.
func (t *target) dialAsClient(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	client := netip.AddrPort{}
	if c := exchangeOf(ctx).call; c != nil {
		client, _ = netip.ParseAddrPort(c.client.RemoteAddr)
	}
	if _, err := conn.Write(proxyHeader(client, t.addr)); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	return conn, nil
}

// proxyHeader returns the header for a TCP connection from client to server.
func proxyHeader(client, server netip.AddrPort) []byte {
	header := proxyproto.HeaderProxyFromAddrs(2, net.TCPAddrFromAddrPort(client), net.TCPAddrFromAddrPort(server))
	encoded, _ := header.Format() // fails only for addresses that do not fit the header's family
	return encoded
}
