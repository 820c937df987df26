package dataplane_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/wireguard"
)

// costWay is a path whose speed is measured.
type costWay struct {
	name     string
	from, to *space
	addr     netip.Addr // of to
}

// The speed of encrypted pairs, as a share of plain WireGuard's on the same kernel. The ways take turns, so that a change
// in the machine's speed concerns all of them. The test prints the figures, and has no limit for them.
func TestCostOfEncryption(t *testing.T) {
	needFabric(t)
	if lacks := wireguard.Lacks(); lacks != "" {
		t.Skip(lacks)
	}
	c := newPublicCluster(t, dataplane.ModeTC, 1500)
	p := newPairCluster(t, c, false)
	p.state.Nodes[api.NodeID(c.nodes[2].name)].Info.Protocol = api.OldestProtocol // so its pairs do not encrypt
	for range 3 {
		for _, n := range c.nodes {
			p.follow(n)
		}
	}
	web1, web2, web3 := c.web[0], c.web[1], c.web[2]
	for from, to := range map[*task]*task{web1: web2, web2: web1} { // the MTU of netdev.Links.Attach
		from.ip(fmt.Sprintf("route add %s via 169.254.20.53 mtu %d\n", to.addr, c.mtu-api.OverlayOverhead-api.TunnelOverhead))
	}
	ways := []costWay{
		plainWireGuard(t, c),
		{"encrypted pair, task to task", web1.space, web2.space, web2.addr},
		{"the same, in fragments", c.caller.space, web2.space, web2.addr},
		{"unencrypted, task to task", web1.space, web3.space, web3.addr},
	}
	for _, load := range []struct {
		unit         string
		size, answer int     // bytes
		scale        float64 // from calls to the unit
	}{{"MB/s in a stream", 1 << 19, 1, 1 << 19 / 1e6}, {"round trips/s", 64, 64, 1}} {
		const turns = 15
		conns, rates, shares := make([]net.Conn, len(ways)), make([][]float64, len(ways)), make([][]float64, len(ways))
		for i, way := range ways {
			conns[i] = way.connect(t, load.size, load.answer)
			callRate(t, conns[i], load.size, load.answer) // the handshake, and TCP's slow start
		}
		for turn := range turns {
			for i := range ways {
				rates[i] = append(rates[i], load.scale*callRate(t, conns[i], load.size, load.answer))
				shares[i] = append(shares[i], rates[i][turn]/rates[0][turn])
			}
		}
		for i, way := range ways {
			slices.Sort(rates[i])
			slices.Sort(shares[i])
			t.Logf("%-30s %8.1f %s; %.2f of plain WireGuard (quartiles %.2f and %.2f)",
				way.name, rates[i][turns/2], load.unit, shares[i][turns/2], shares[i][turns/4], shares[i][3*turns/4])
		}
	}
}

// plainWireGuard connects two nodes as wg-quick does, with the largest MTU that fits.
func plainWireGuard(t *testing.T, c *cluster) costWay {
	port := 51820
	ends := c.nodes[:2]
	inner := []netip.Addr{netip.MustParseAddr("172.31.78.1"), netip.MustParseAddr("172.31.78.2")}
	keys := make([]wgtypes.Key, len(ends))
	for i := range keys {
		var err error
		if keys[i], err = wgtypes.GeneratePrivateKey(); err != nil {
			t.Fatal(err)
		}
	}
	for i, n := range ends {
		n.ip(fmt.Sprintf("link add plain mtu %d type wireguard\naddr add %s/24 dev plain\n", c.mtu-api.TunnelOverhead, inner[i]))
		other := wgtypes.PeerConfig{
			PublicKey:  keys[1-i].PublicKey(),
			Endpoint:   &net.UDPAddr{IP: ends[1-i].addr.AsSlice(), Port: port},
			AllowedIPs: []net.IPNet{{IP: inner[1-i].AsSlice(), Mask: net.CIDRMask(32, 32)}},
		}
		n.must(func() error {
			control, err := wgctrl.New()
			if err != nil {
				return err
			}
			defer control.Close()
			return control.ConfigureDevice("plain", wgtypes.Config{PrivateKey: &keys[i], ListenPort: &port, Peers: []wgtypes.PeerConfig{other}})
		})
		n.ip("link set plain up\n")
	}
	return costWay{"plain WireGuard, node to node", ends[0].space, ends[1].space, inner[1]}
}

// connect returns a connection to a server that answers each size bytes with answer bytes.
func (w costWay) connect(t *testing.T, size, answer int) net.Conn {
	var l net.Listener
	w.to.must(func() (err error) {
		l, err = net.Listen("tcp4", netip.AddrPortFrom(w.addr, 0).String())
		return err
	})
	defer l.Close()
	client, err := w.from.dial(l.Addr().(*net.TCPAddr).AddrPort())
	if err != nil {
		t.Fatalf("%s: %v", w.name, err)
	}
	t.Cleanup(func() { client.Close() })
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer server.Close()
		for buf := make([]byte, size); ; {
			if _, err := io.ReadFull(server, buf); err != nil {
				return
			}
			server.Write(buf[:answer])
		}
	}()
	return client
}

// callRate returns the calls per second during a short time.
func callRate(t *testing.T, conn net.Conn, size, answer int) float64 {
	buf, began, calls := make([]byte, size), time.Now(), 0
	conn.SetDeadline(began.Add(patience))
	for ; time.Since(began) < 400*time.Millisecond; calls++ {
		if _, err := conn.Write(buf); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, buf[:answer]); err != nil {
			t.Fatal(err)
		}
	}
	return float64(calls) / time.Since(began).Seconds()
}
