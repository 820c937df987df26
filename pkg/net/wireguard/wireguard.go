// Package wireguard manages the WireGuard devices that encrypt traffic between nodes, with
// their keys and peers.
//
// The peers of a device are the other nodes. Each peer may send and receive with its underlay
// address only: the device gets complete VXLAN packets, and wraps each in another packet
// between the same two nodes. No route leads to the device. The data plane's programs redirect
// packets to it, and read what it has decrypted.
//
// Each node creates its own key. The private key is only in the kernel, and is lost with the
// device. While keys are being replaced there are two devices, for the current epoch and the
// next one.
//
// All state is in the kernel, so a new process continues with existing devices. All functions
// work in the network namespace of the calling thread.
package wireguard

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/orch-dev/orch/pkg/api"
)

// devicePrefix is followed by 0 or 1.
const devicePrefix = "orch-wg"

// deviceOf returns the name of an epoch's device. Consecutive epochs have different names.
func deviceOf(epoch uint64) string { return devicePrefix + strconv.FormatUint(epoch%2, 10) }

// portOf returns the UDP port of an epoch's device.
func portOf(epoch uint64) int { return api.TunnelPort + int(epoch%2) }

// Tunnels manages the WireGuard devices of a node. Its methods may be called from several
// goroutines.
type Tunnels struct {
	uplink string
	owner  string

	mu      sync.Mutex
	idle    bool                  // there are no devices, and none are needed
	plan    api.NetworkPlan       // the last one, with only its members and tunnels
	missing map[session]time.Time // see Trials
}

// New returns the manager for a node whose uplink has this name. owner identifies the cluster,
// so that devices of other clusters stay untouched. New changes nothing.
func New(uplink, owner string) *Tunnels { return &Tunnels{uplink: uplink, owner: owner} }

// Lacks returns why the kernel cannot use WireGuard, or "". It creates a device to find out,
// which also loads the kernel module.
func Lacks() string {
	const probe = "orch-wg-probe"
	attrs := netlink.NewLinkAttrs()
	attrs.Name = probe
	err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EEXIST) {
		err = nil // left by another probe
	}
	if err == nil {
		err = deleteDevice(probe)
	}
	switch {
	case err == nil:
		return ""
	case errors.Is(err, unix.EOPNOTSUPP):
		return "its kernel has no WireGuard: `modprobe wireguard`, or a kernel with CONFIG_WIREGUARD (Linux 5.6)"
	}
	return fmt.Sprintf("WireGuard cannot be used: %v", err)
}

// Apply creates the plan's devices with their peers, and deletes all others. It returns the
// interface indexes in the order of the plan's epochs. The index is 0 for a device that could
// not be created; the error has the reason.
func (t *Tunnels) Apply(plan api.NetworkPlan) ([]int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.plan = api.NetworkPlan{Members: plan.Members, Tunnels: plan.Tunnels}
	if t.idle && len(plan.Tunnels.Epochs) == 0 {
		return nil, nil
	}
	t.idle = false
	err := t.remove(plan.Tunnels.Epochs)
	if len(plan.Tunnels.Epochs) == 0 {
		t.idle = err == nil
		return nil, err
	}
	control, openErr := wgctrl.New()
	if openErr != nil {
		return make([]int, len(plan.Tunnels.Epochs)), errors.Join(err, fmt.Errorf("open the control of WireGuard: %w", openErr))
	}
	defer control.Close()
	var devices []int
	for _, epoch := range plan.Tunnels.Epochs {
		index, deviceErr := t.apply(control, epoch, plan)
		if deviceErr != nil {
			err = errors.Join(err, fmt.Errorf("device %s: %w", deviceOf(epoch), deviceErr))
		}
		devices = append(devices, index)
	}
	return devices, err
}

// apply creates the device of an epoch and sets its peers.
func (t *Tunnels) apply(control *wgctrl.Client, epoch uint64, plan api.NetworkPlan) (int, error) {
	link, err := t.ensure(control, epoch)
	if err != nil {
		return 0, err
	}
	device, err := control.Device(link.Attrs().Name)
	if err != nil {
		return 0, fmt.Errorf("read: %w", err)
	}
	if changes := peerChanges(device.Peers, wantedPeers(plan, epoch)); len(changes) > 0 {
		if err := control.ConfigureDevice(device.Name, wgtypes.Config{Peers: changes}); err != nil {
			return 0, fmt.Errorf("set peers: %w", err)
		}
	}
	return link.Attrs().Index, nil
}

// ensure returns the device of an epoch. It creates a missing one with a new key.
func (t *Tunnels) ensure(control *wgctrl.Client, epoch uint64) (netlink.Link, error) {
	mtu, err := t.mtu()
	if err != nil {
		return nil, err
	}
	link, err := t.find(epoch)
	if err != nil {
		return nil, err
	}
	if link == nil {
		if link, err = t.create(control, epoch, mtu); err != nil {
			return nil, errors.Join(err, deleteDevice(deviceOf(epoch)))
		}
	}
	if link.Attrs().MTU != mtu {
		if err := netlink.LinkSetMTU(link, mtu); err != nil {
			return nil, fmt.Errorf("set MTU: %w", err)
		}
	}
	return link, nil
}

// mtu returns the MTU of the devices: the uplink's, less WireGuard's overhead.
func (t *Tunnels) mtu() (int, error) {
	uplink, err := netlink.LinkByName(t.uplink)
	if err != nil {
		return 0, fmt.Errorf("look up uplink %s: %w", t.uplink, err)
	}
	return uplink.Attrs().MTU - api.TunnelOverhead, nil
}

// create creates the device of an epoch with a new key.
func (t *Tunnels) create(control *wgctrl.Client, epoch uint64, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = deviceOf(epoch), mtu
	link := &netlink.Wireguard{LinkAttrs: attrs}
	if err := netlink.LinkAdd(link); err != nil {
		return nil, fmt.Errorf("create: %w", err)
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	port := portOf(epoch)
	if err := control.ConfigureDevice(attrs.Name, wgtypes.Config{PrivateKey: &key, ListenPort: &port}); err != nil {
		return nil, fmt.Errorf("set key and port: %w", err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		if errors.Is(err, unix.EADDRINUSE) {
			return nil, fmt.Errorf("UDP port %d is in use: %w", port, err)
		}
		return nil, fmt.Errorf("set up: %w", err)
	}
	// The alias comes last: a device without one is incomplete.
	if err := netlink.LinkSetAlias(link, t.alias(epoch)); err != nil {
		return nil, fmt.Errorf("set alias: %w", err)
	}
	return netlink.LinkByName(attrs.Name)
}

// alias returns the text that marks a device with its cluster and epoch.
func (t *Tunnels) alias(epoch uint64) string {
	return "orch:" + t.owner + ":" + strconv.FormatUint(epoch, 10)
}

// epochOf is the inverse of alias. It returns false for devices of others.
func (t *Tunnels) epochOf(link netlink.Link) (uint64, bool) {
	text, ours := strings.CutPrefix(link.Attrs().Alias, "orch:"+t.owner+":")
	epoch, err := strconv.ParseUint(text, 10, 64)
	return epoch, ours && err == nil
}

// find returns the device of an epoch, or nil. It deletes an incomplete device, and one of
// another epoch with the same name.
func (t *Tunnels) find(epoch uint64) (netlink.Link, error) {
	link, err := lookUp(deviceOf(epoch))
	if err != nil || link == nil {
		return nil, err
	}
	of, ours := t.epochOf(link)
	switch {
	case ours && of == epoch:
		return link, nil
	case ours || link.Type() == "wireguard" && link.Attrs().Alias == "":
		return nil, deleteDevice(link.Attrs().Name)
	}
	return nil, fmt.Errorf("it belongs to something else (alias %q)", link.Attrs().Alias)
}

// own returns this cluster's devices by epoch.
func (t *Tunnels) own() (map[uint64]netlink.Link, error) {
	devices := make(map[uint64]netlink.Link)
	var errs []error
	for i := range uint64(2) {
		link, err := lookUp(deviceOf(i))
		errs = append(errs, err)
		if link == nil {
			continue
		}
		if epoch, ours := t.epochOf(link); ours {
			devices[epoch] = link
		}
	}
	return devices, errors.Join(errs...)
}

// remove deletes the devices of all epochs but these.
func (t *Tunnels) remove(keep []uint64) error {
	devices, err := t.own()
	for epoch, link := range devices {
		if !slices.Contains(keep, epoch) {
			err = errors.Join(err, deleteDevice(link.Attrs().Name))
		}
	}
	return err
}

// Purge deletes all devices, and with them the keys.
func (t *Tunnels) Purge() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.remove(nil)
}

// Keys returns the public keys of all devices, ordered by epoch.
func (t *Tunnels) Keys() ([]api.TunnelKey, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.idle {
		return nil, nil
	}
	devices, err := t.own()
	if err != nil || len(devices) == 0 {
		return nil, err
	}
	control, err := wgctrl.New()
	if err != nil {
		return nil, fmt.Errorf("open the control of WireGuard: %w", err)
	}
	defer control.Close()
	var keys []api.TunnelKey
	for epoch, link := range devices {
		device, err := control.Device(link.Attrs().Name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", link.Attrs().Name, err)
		}
		keys = append(keys, api.TunnelKey{Epoch: epoch, Public: device.PublicKey[:]})
	}
	slices.SortFunc(keys, func(a, b api.TunnelKey) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return keys, nil
}

// peer is the device of another node.
type peer struct {
	at        netip.AddrPort
	keepalive time.Duration // 0: a session exists only while packets flow
}

// wantedPeers returns the other nodes that have a key of this epoch, by key.
func wantedPeers(plan api.NetworkPlan, epoch uint64) map[wgtypes.Key]peer {
	peers := make(map[wgtypes.Key]peer)
	for _, m := range plan.Members {
		if m.Node == plan.Node {
			continue
		}
		p := peer{at: netip.AddrPortFrom(m.Addr, uint16(portOf(epoch)))}
		if keepsSession(m) {
			p.keepalive = keepalive
		}
		for _, key := range m.Keys {
			if key.Epoch == epoch && len(key.Public) == wgtypes.KeyLen {
				peers[wgtypes.Key(key.Public)] = p
			}
		}
	}
	return peers
}

// peerChanges returns the changes from the device's peers to the wanted ones. Removals come
// first, because an address can belong to one peer only.
func peerChanges(have []wgtypes.Peer, want map[wgtypes.Key]peer) []wgtypes.PeerConfig {
	var changes []wgtypes.PeerConfig
	known := make(map[wgtypes.Key]bool)
	for _, p := range have {
		next, wanted := want[p.PublicKey]
		switch {
		case !wanted:
			changes = append(changes, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		case isAt(p, next.at):
			known[p.PublicKey] = true
			if p.PersistentKeepaliveInterval != next.keepalive { // alone, because a replaced address is missing for a moment
				changes = append(changes, wgtypes.PeerConfig{PublicKey: p.PublicKey, PersistentKeepaliveInterval: &next.keepalive})
			}
		}
	}
	for key, p := range want {
		if known[key] {
			continue
		}
		changes = append(changes, wgtypes.PeerConfig{
			PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(p.at), PersistentKeepaliveInterval: &p.keepalive,
			ReplaceAllowedIPs: true, AllowedIPs: []net.IPNet{single(p.at.Addr())},
		})
	}
	return changes
}

// isAt reports whether a peer has exactly this address. WireGuard changes the address itself
// when packets arrive from another one.
func isAt(p wgtypes.Peer, at netip.AddrPort) bool {
	only := single(at.Addr())
	return p.Endpoint != nil && p.Endpoint.String() == at.String() &&
		len(p.AllowedIPs) == 1 && p.AllowedIPs[0].String() == only.String()
}

// single returns the network that has only this address.
func single(addr netip.Addr) net.IPNet {
	return net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}
}

// lookUp finds a device by name. It returns nil if there is none.
func lookUp(name string) (netlink.Link, error) {
	link, err := netlink.LinkByName(name)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", name, err)
	}
	return link, nil
}

// deleteDevice deletes a device if it exists.
func deleteDevice(name string) error {
	link, err := lookUp(name)
	if err != nil || link == nil {
		return err
	}
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}
