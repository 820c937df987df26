package addresses

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/addresses/floating"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

const (
	lookInterval  = 500 * time.Millisecond // between two listings of the interfaces
	probeInterval = 400 * time.Millisecond // between the starts of two probes for an election
	probeTimeout  = 150 * time.Millisecond
	// examineTimeout is how long `orch address add` waits for another machine's answer.
	examineTimeout = 900 * time.Millisecond
	// failurePause is how long a node does not contend for an address that its kernel has refused.
	failurePause = 30 * time.Second
)

// kernel applies the election's decisions. The keeper's loop owns it.
type kernel struct {
	cfg        Config
	interfaces []*floating.Interface
	looked     time.Time
	held       map[netip.Addr]lease
	failed     map[netip.Addr]time.Time // when the kernel refused the address
	asked      map[netip.Addr]time.Time // when the last probe began
	closed     string                   // why the node holds no address any more

	lingering []netip.Addr // served by the data plane alone
	takeovers *takeovers

	probed chan probeResult
	busy   sync.WaitGroup // probes, and the closing of sockets
}

// lease is an address in the kernel.
type lease struct {
	index    int // of the interface
	renewed  time.Time
	lifetime time.Duration
}

type probeResult struct {
	addr     netip.Addr
	began    time.Time
	answered bool
}

func newKernel(cfg Config) *kernel {
	return &kernel{
		cfg: cfg, probed: make(chan probeResult, maxAddresses), takeovers: newTakeovers(cfg.Flows),
		held: make(map[netip.Addr]lease), failed: make(map[netip.Addr]time.Time), asked: make(map[netip.Addr]time.Time),
	}
}

func (k *kernel) look(now time.Time) {
	if now.Sub(k.looked) < lookInterval {
		return
	}
	k.looked = now
	if all, err := k.cfg.Interfaces(); err != nil {
		k.cfg.Log.Warn("cannot list the interfaces for floating addresses", "err", err)
	} else {
		k.interfaces = all
	}
}

// forClients reports whether published ports answer on an interface that can announce addresses.
func (cfg Config) forClients(i *floating.Interface) bool {
	return i.Ethernet() && (i.Name == cfg.Uplink || cfg.IsEntrance(i.Name))
}

// place returns the interface for an address, or nil. It prefers the uplink, and then an interface with carrier.
func (cfg Config) place(all []*floating.Interface, addr netip.Addr, routed bool) (best *floating.Interface) {
	for _, i := range all {
		switch uplink := i.Name == cfg.Uplink; {
		case routed && uplink:
			return i
		case routed || !cfg.forClients(i) || !i.Contains(addr):
		case uplink && i.Carrier:
			return i
		case best == nil || i.Carrier && !best.Carrier:
			best = i
		}
	}
	return best
}

// owner returns the name of the interface that has an address as one of the machine's own, or "".
func owner(all []*floating.Interface, addr netip.Addr) string {
	for _, i := range all {
		if slices.ContainsFunc(i.Own, func(p netip.Prefix) bool { return p.Addr() == addr }) {
			return i.Name
		}
	}
	return ""
}

// obstacle returns why the kernel cannot have an address, or "".
func (k *kernel) obstacle(a addressholder.Address, now time.Time) string {
	k.look(now)
	switch i := k.cfg.place(k.interfaces, a.Addr, a.Routed); {
	case k.closed != "":
		return k.closed
	case i == nil:
		return noSubnet
	case !i.Carrier:
		return "has no carrier on " + i.Name
	case owner(k.interfaces, a.Addr) != "":
		return "has the address in its own network configuration"
	case now.Sub(k.failed[a.Addr]) < failurePause:
		return "cannot add the address: see its log"
	}
	return ""
}

// adopt takes over an address of the previous daemon. It returns false if the kernel does not have the address.
func (k *kernel) adopt(addr netip.Addr) bool {
	k.look(k.cfg.Now())
	for _, i := range k.interfaces {
		if slices.Contains(i.Floating, addr) {
			k.held[addr] = lease{index: i.Index}
			return true
		}
	}
	return false
}

func (k *kernel) apply(addresses []addressholder.Address, out addressholder.Output, lifetime time.Duration, now time.Time) {
	k.takeovers.follow(out)
	for _, addr := range out.Lingering {
		if !slices.Contains(k.lingering, addr) {
			k.serve(addr)
		}
	}
	k.lingering = out.Lingering
	for addr := range k.held {
		if !slices.Contains(out.Hold, addr) {
			k.release(addr)
		}
	}
	for _, a := range addresses {
		i := k.cfg.place(k.interfaces, a.Addr, a.Routed)
		if i == nil {
			continue
		}
		announce := slices.Contains(out.Announce, a.Addr)
		if old, held := k.held[a.Addr]; slices.Contains(out.Hold, a.Addr) && (held || k.takeovers.isReady(a.Addr)) {
			if held && old.index != i.Index {
				k.release(a.Addr)
			}
			if old.index != i.Index { // new on this interface
				announce = !a.Routed
			}
			if k.hold(i, a.Addr, lifetime, now) && announce {
				k.announce(i, a.Addr)
			}
		}
		if slices.Contains(out.Probe, a.Addr) && now.Sub(k.asked[a.Addr]) >= probeInterval {
			k.asked[a.Addr] = now
			k.probe(i, a.Addr, now)
		}
	}
}

// hold adds or renews an address, and reports whether the kernel has it.
func (k *kernel) hold(i *floating.Interface, addr netip.Addr, lifetime time.Duration, now time.Time) bool {
	old, held := k.held[addr]
	if held && old.lifetime == lifetime && now.Sub(old.renewed) < addressholder.Heartbeat-tick {
		return true
	}
	// The kernel may lack the address until the next renewal: a network manager removes it when it configures the
	// interface. An address that is ahead leaves for a moment, and a new one of IPv6 gets its local route late.
	k.serve(addr)
	if err := k.cfg.Hold(i, addr, lifetime); err != nil {
		k.cfg.Log.Error("cannot hold a floating address", "interface", i.Name, "err", err)
		k.failed[addr] = now
		return false
	}
	if !held {
		k.cfg.Log.Info("this node holds a floating address", "address", addr, "interface", i.Name)
	}
	k.held[addr] = lease{i.Index, now, lifetime}
	return true
}

// serve lets the data plane serve an address for a moment, whether the kernel has it or not.
func (k *kernel) serve(addr netip.Addr) {
	if err := k.cfg.ServeAddress(addr, addressholder.Linger); err != nil {
		k.cfg.Log.Warn("cannot serve a floating address that the kernel lacks; new connections may be delayed", "address", addr, "err", err)
	}
}

func (k *kernel) release(addr netip.Addr) {
	if err := k.cfg.Release(k.held[addr].index, addr); err != nil {
		k.cfg.Log.Error("cannot release a floating address: it stays until its lifetime ends", "err", err)
	} else {
		k.cfg.Log.Info("this node has released a floating address", "address", addr)
	}
	delete(k.held, addr)
}

// announce sends within the loop, so that no announcement follows the end of the claim.
func (k *kernel) announce(i *floating.Interface, addr netip.Addr) {
	if err := k.cfg.Announce(i, addr, k.busy.Go); err != nil {
		k.cfg.Log.Warn("cannot announce a floating address", "err", err)
	}
}

// probe counts a failure as no answer: two holders do less harm than none.
func (k *kernel) probe(i *floating.Interface, addr netip.Addr, now time.Time) {
	local := k.interfaces
	k.busy.Go(func() {
		mac, err := k.cfg.Probe(i, addr, probeTimeout, local)
		if err != nil {
			k.cfg.Log.Debug("cannot probe a floating address", "err", err)
		}
		select {
		case k.probed <- probeResult{addr, now, mac != nil}:
		default:
		}
	})
}

// examine answers a manager that checks a new address.
func (k *Keeper) examine(_ context.Context, a *api.FloatingAddress) (*api.AddressProbe, error) {
	all, err := k.cfg.Interfaces()
	if err != nil {
		return nil, err
	}
	found := &api.AddressProbe{Own: owner(all, a.Addr)}
	for _, i := range all {
		for _, p := range i.Own {
			if k.cfg.forClients(i) && p.Addr().Is4() == a.Addr.Is4() {
				found.Subnets = append(found.Subnets, p.Masked())
			}
		}
	}
	i := k.cfg.place(all, a.Addr, a.Routed)
	if i == nil {
		return found, nil
	}
	found.Interface = i.Name
	if a.Routed && k.cfg.IsGateway(a.Addr) { // a cloud may answer probes for every address, so only the routes tell
		found.AnsweredBy = "the gateway"
	}
	if a.Routed || !i.Carrier || found.Own != "" || unusable(a.Addr, found.Subnets) != "" {
		return found, nil
	}
	mac, err := k.cfg.Probe(i, a.Addr, examineTimeout, all)
	if err != nil {
		return nil, fmt.Errorf("ask the network: %w", err)
	}
	found.AnsweredBy = mac.String()
	return found, nil
}
