package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/net/firewall"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// maxSenders limits the number of nodes for which packets are tested. Firewalls rarely distinguish
// between nodes.
const maxSenders = 16

// distantHost stands for the internet. No test packet leaves the node.
var distantHost = netip.MustParseAddr("203.0.113.77")

// blocked returns the traffic that this node needs and its own firewall drops. senders are the
// addresses of other nodes. If there are none, the test uses another address of the node's network.
//
// VXLAN is not tested, because the eBPF programs take its packets before the firewall does.
func (b *base) blocked(ctx context.Context, self identity.Self, senders []netip.Addr, encrypts bool) ([]api.Blocked, error) {
	known := len(senders) > 0
	if !known {
		neighbour, found := netdev.Neighbour(self.Addr)
		if !found {
			return nil, nil
		}
		senders = []netip.Addr{neighbour}
	}
	senders = senders[:min(len(senders), maxSenders)]
	ports := b.ports(self)
	needed := []api.Blocked{{Protocol: "tcp", Port: ports.API}, {Protocol: "tcp", Port: ports.Gossip}, {Protocol: "udp", Port: ports.Gossip}}
	if encrypts { // the second port is used while keys change
		needed = append(needed, api.Blocked{Protocol: "udp", Port: api.TunnelPort}, api.Blocked{Protocol: "udp", Port: api.TunnelPort + 1})
	}
	packets, err := testPackets(self, senders, needed)
	if err != nil {
		return nil, err
	}
	rules, err := firewall.Test(ctx, packets)
	if err != nil {
		return nil, err
	}
	var blocked []api.Blocked
	for _, n := range needed {
		dropped := false
		for _, from := range senders {
			if rules[0] != nil {
				n.FirewallRule, n.From, dropped = *rules[0], append(n.From, from.String()), true
			}
			rules = rules[1:]
		}
		if !known {
			n.From = nil
		}
		if dropped {
			blocked = append(blocked, n)
		}
	}
	if len(rules) > 0 && !slices.Contains(rules, nil) {
		blocked = append(blocked, api.Blocked{Protocol: "tcp", From: []string{self.Pool}, FirewallRule: *rules[0]})
	}
	return blocked, nil
}

// testPackets returns a packet from each sender to each needed port. If the node has a gateway, the
// last packets are from a task to the outside. They have two destinations, because an admin may keep tasks from the
// LAN, or from the ranges for documentation.
func testPackets(self identity.Self, senders []netip.Addr, needed []api.Blocked) ([]firewall.Packet, error) {
	uplink, err := netdev.UplinkOf(self.Addr)
	if err != nil {
		return nil, err
	}
	pool, err := netip.ParsePrefix(self.Pool)
	if err != nil {
		return nil, fmt.Errorf("pool: %w", err)
	}
	var packets []firewall.Packet
	for _, n := range needed {
		for _, from := range senders {
			packets = append(packets, firewall.Packet{Protocol: n.Protocol, From: from, To: netip.AddrPortFrom(self.Addr, n.Port), Device: uplink.Name})
		}
	}
	if gateway, found := netdev.DefaultGateway(); found {
		const https = 443
		// No task has the first address of the pool.
		for _, to := range []netip.Addr{distantHost, gateway} {
			packets = append(packets, firewall.Packet{Protocol: "tcp", From: pool.Addr(), To: netip.AddrPortFrom(to, https)})
		}
	}
	return packets, nil
}

// testFirewall tests this node's firewall, and logs what is blocked and how to allow it. senders are as
// in blocked.
func (m *member) testFirewall(ctx context.Context, senders ...netip.Addr) []api.Blocked {
	blocked, err := m.blocked(ctx, m.self, senders, false)
	if err != nil && ctx.Err() == nil {
		m.log.Info("cannot test this node's firewall", "err", err)
	}
	for _, f := range doctor.Firewall(blocked) {
		m.log.Warn(f.Found, "do", f.Do)
	}
	return blocked
}

// reach returns the address of the manager at addr (HOST:PORT) if its port accepts a connection. If a
// firewall seems to block the port, the error says how to open it. Other errors are ignored here: the
// next call reports them.
func reach(ctx context.Context, addr string) ([]netip.Addr, error) {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		remote, err := netip.ParseAddrPort(conn.RemoteAddr().String())
		_ = conn.Close()
		return []netip.Addr{remote.Addr()}, err
	}
	// Rules that reject a packet answer with "host unreachable".
	if !os.IsTimeout(err) && !errors.Is(err, unix.EHOSTUNREACH) {
		return nil, nil
	}
	_, port, _ := net.SplitHostPort(addr)
	return nil, api.Errorf(api.CodeUnavailable, "no answer on port %s/tcp (%v): a firewall seems to block it. On that machine, `orch doctor` names the rule. "+
		"To open the port there, run `ufw allow %[1]s/tcp`, or `firewall-cmd --permanent --add-port=%[1]s/tcp && firewall-cmd --reload`. In a cloud, also check its firewall rules", shell.Word(port), errors.Unwrap(err))
}

// explainBlocked adds to a join's error what this node's firewall drops.
func explainBlocked(err error, blocked []api.Blocked) error {
	for _, f := range doctor.Firewall(blocked) {
		err = fmt.Errorf("%w; possible cause: %s; to allow it, run on this machine: %s", err, f.Found, f.Do)
	}
	return err
}
