package metrics

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// fromClient is an in-memory connection with a client's address.
type fromClient struct {
	net.Conn
	addr netip.Addr
}

func (c fromClient) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.addr, 40000))
}

func (p piped) statusFor(t *testing.T, client, path string) int {
	t.Helper()
	ours, theirs := net.Pipe()
	defer ours.Close()
	p <- fromClient{theirs, netip.MustParseAddr(client)}
	fmt.Fprintf(ours, "GET %s HTTP/1.1\r\nHost: n\r\nX-Forwarded-For: 127.0.0.1\r\n\r\n", path)
	resp, err := http.ReadResponse(bufio.NewReader(ours), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode
}

func TestStrangersAreRefused(t *testing.T) {
	running := sources()
	view := running.View().With([]api.Change{
		{Cluster: &api.Cluster{Pool: "198.18.0.0/16", MetricsAllow: "198.51.100.64/26,2001:db8:7::/64"}},
		{Node: &api.Node{ID: "far", Addr: netip.MustParseAddr("203.0.113.5"), Info: api.NodeInfo{Addrs: []netip.Addr{netip.MustParseAddr("2001:db8:5::1")}}}},
	})
	running.View, running.LabelsFile = func() *api.Snapshot { return view }, filepath.Join(t.TempDir(), "labels.json")
	ctx, stop := context.WithCancel(t.Context())
	stop()
	running.KeepLabels(ctx, func() (*api.Snapshot, <-chan struct{}) { return view, nil }, slog.Default())
	restarted := running // without a leader
	restarted.View = func() *api.Snapshot { return nil }

	for name, src := range map[string]Sources{"running": running, "restarted": restarted} {
		l := make(piped)
		serveOn(t, l, src)
		for want, clients := range map[int][]string{
			http.StatusOK: {
				"127.0.0.1", "::1", "10.0.0.7", "::ffff:192.168.1.7", "100.64.0.7", "fd12::7", "fe80::7%eth0",
				"203.0.113.5", "2001:db8:5::1", "198.18.0.7", "198.51.100.65", "2001:db8:7::7",
			},
			http.StatusForbidden: {"198.51.100.1", "203.0.113.6", "2001:db8:5::2", "2002:c633:6401::1", "64:ff9b::10.0.0.7"},
		} {
			for _, client := range clients {
				for _, path := range []string{"/metrics", "/targets"} {
					if got := l.statusFor(t, client, path); got != want {
						t.Errorf("%s: %s gets %d for %s, want %d", name, client, got, path, want)
					}
				}
			}
		}
	}
}
