package model

import (
	"context"
	"io/fs"
	"net"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/floating"
	"github.com/orch-dev/orch/pkg/net/addresses/flows"
)

// uplink is the interface of a machine, until its next boot. All machines share one Ethernet.
type uplink struct {
	floating map[netip.Addr]time.Duration // when each expires, by the monotonic clock
	saved    []byte
}

// holds reports whether a machine answers for a floating address.
func (m *machine) holds(addr netip.Addr) bool {
	return m.kernel.uplink.floating[addr] > m.clock.elapsed()
}

func (m *machine) hardwareAddr() net.HardwareAddr { return append([]byte{2, 0}, m.addr.AsSlice()...) }

// newAddressKeeper returns the product's keeper on a modelled network.
func (d *daemon) newAddressKeeper() *addresses.Keeper {
	sys := syscalls{d, d.kernel}
	return addresses.NewKeeper(addresses.Config{
		Node: d.identity.Node, Gossip: d.gossip, Serving: d.agent.Serving, Removed: d.agent.Refused, Log: d.log,
		Uplink: "eth0", ServeAddress: func(netip.Addr, time.Duration) error { return nil },
		Flows: &flows.Keeper{Node: d.identity.Node, View: d.agent.View, Suspects: d.gossip.Suspects, Peers: d.peers, Dataplane: sys, Log: d.log},
		Host: addresses.Host{
			Now: d.clock.Now, Interfaces: sys.interfaces, Hold: sys.hold, Probe: sys.probe, Load: sys.loadAddresses,
			IsGateway: func(netip.Addr) bool { return false },
			Announce:  func(*floating.Interface, netip.Addr, func(func())) error { return nil },
			Release:   func(_ int, addr netip.Addr) error { return sys.do(func(k *kernel) { delete(k.uplink.floating, addr) }) },
			Save:      func(text []byte) error { return sys.do(func(k *kernel) { k.uplink.saved = text }) },
		},
	})
}

func (s syscalls) interfaces() ([]*floating.Interface, error) {
	eth := &floating.Interface{
		Interface: net.Interface{Index: 2, Name: "eth0", HardwareAddr: s.hardwareAddr()},
		Carrier:   true, Own: []netip.Prefix{netip.PrefixFrom(s.addr, 24)},
	}
	return []*floating.Interface{eth}, s.do(func(k *kernel) {
		for addr := range k.uplink.floating {
			if s.holds(addr) {
				eth.Floating = append(eth.Floating, addr)
			}
		}
	})
}

func (s syscalls) hold(_ *floating.Interface, addr netip.Addr, lifetime time.Duration) error {
	return s.do(func(k *kernel) {
		if k.uplink.floating == nil {
			k.uplink.floating = map[netip.Addr]time.Duration{}
		}
		k.uplink.floating[addr] = s.clock.elapsed() + lifetime
	})
}

func (s syscalls) probe(_ *floating.Interface, addr netip.Addr, timeout time.Duration, _ []*floating.Interface) (net.HardwareAddr, error) {
	defer s.enter()()
	for _, other := range s.machines {
		if other != s.machine && other.holds(addr) && s.reaches(s.machine, other) {
			return other.hardwareAddr(), nil
		}
	}
	if s.laptop.claims == addr {
		return s.laptop.hardwareAddr(), nil
	}
	s.sleep(s.ctx, timeout)
	return nil, nil
}

func (s syscalls) loadAddresses() ([]byte, error) {
	defer s.enter()()
	if s.kernel.uplink.saved == nil {
		return nil, fs.ErrNotExist
	}
	return s.kernel.uplink.saved, nil
}

// The model has no connections that could follow an address.

func (syscalls) FollowHolder(_, _ netip.Addr) ([]api.OpenFlow, error) { return nil, nil }
func (syscalls) AdoptFlows(netip.Addr, []api.OpenFlow) error          { return nil }
func (syscalls) AwaitFlows(netip.Addr, time.Duration) error           { return nil }

// settleAddresses lets the keeper, if there is one, prepare the daemon's end.
func (d *daemon) settleAddresses(prepare func(*addresses.Keeper, context.Context)) {
	if keeper := d.addresses; keeper != nil && keeper.HasAddresses() {
		d.outside(func() { prepare(keeper, d.ctx) })
	}
}
