package dataplane

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// The kernel merges the packets of a stream inside VXLAN (GRO) only while a VXLAN device listens on
// their port. The merge device exists for that. The programs take the cluster's packets before the
// device does. Before Linux 7.3 they send long replies through it (bpf/unmark.h), and its filter drops
// all other packets. A filter belongs to the device, and so it outlasts the pins.
//
// The device has the default flags, so it shares its socket with other programs' VXLAN devices.
const (
	mergeDevice = "orch-merge"
	mergeVNI    = 1<<24 - 1 // above those of the overlay, and far from those of Swarm and Calico; also in bpf/unmark.h
)

// keepMerging restores the merge device, and reports whether a part of it was missing. Traffic works
// without the device, so a failure is only recorded, for Merging.
func (d *Dataplane) keepMerging() (restored bool) {
	restored, err := d.addMergeDevice()
	if restored && err == nil { // another process may have listened on the port meanwhile, and learned the secret
		err = allowUnmarking(d.maps[bpf.OrchMapUnmarking], false)
	}
	d.mergeErr = errors.Join(err, allowUnmarking(d.maps[bpf.OrchMapUnmarking], err == nil))
	return restored
}

func (d *Dataplane) addMergeDevice() (changed bool, err error) {
	port := d.cfg.Port
	dev, err := findMergeDevice()
	if dev != nil && dev.Port != int(port) { // of the node's previous cluster
		dev, err = nil, netlink.LinkDel(dev)
	}
	if err == nil && dev == nil {
		dev, err = createMergeDevice(port)
	}
	if err != nil {
		return false, fmt.Errorf("create the VXLAN device %s: %w", mergeDevice, err)
	}
	open, err := pins.Attachment{Ifindex: dev.Index, IsFilter: true}.IsRemoved()
	if err == nil && (open || !d.mergeFiltered) {
		err = pins.SetFilter(dev.Index, d.pins.Programs.FromMerge)
		d.mergeFiltered = err == nil
	}
	if err != nil { // it would let strangers send packets past the node's firewall
		return false, errors.Join(fmt.Errorf("close the VXLAN device %s: %w", mergeDevice, err), netlink.LinkDel(dev))
	}
	if dev.Flags&net.FlagUp != 0 {
		return open, nil
	}
	if err := netlink.LinkSetUp(dev); err != nil {
		return false, fmt.Errorf("listen on UDP port %d: %w", port, err)
	}
	return true, nil
}

// findMergeDevice returns nil if there is none.
func findMergeDevice() (*netlink.Vxlan, error) {
	link, err := netlink.LinkByName(mergeDevice)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	dev, _ := link.(*netlink.Vxlan)
	return dev, err
}

// createMergeDevice leaves the device down.
func createMergeDevice(port uint16) (*netlink.Vxlan, error) {
	dev := &netlink.Vxlan{LinkAttrs: netlink.NewLinkAttrs(), VxlanId: mergeVNI, Port: int(port)}
	dev.Name = mergeDevice
	dev.MTU = 576 // below the minimum of IPv6, so the device gets no address and sends nothing
	return dev, netlink.LinkAdd(dev)
}

// allowUnmarking gives the programs the secret with which they send replies through the merge device, or
// takes it away. Without the device, another process could listen on the port. A secret outlasts restarts,
// because packets on their way have it.
func allowUnmarking(unmarking *ebpf.Map, allow bool) error {
	var perCPU []bpf.OrchUnmarking
	if err := unmarking.Lookup(uint32(0), &perCPU); err != nil {
		return fmt.Errorf("read unmarking: %w", err)
	}
	if allowed := perCPU[0].Secret != 0; allowed == allow {
		return nil
	}
	var fresh bpf.OrchUnmarking
	if allow {
		var random [8]byte
		_, _ = rand.Read(random[:]) // never fails
		random[0] = 0x02            // the secret begins a MAC address, which must not be a group's
		fresh.Secret = binary.NativeEndian.Uint64(random[:])
	}
	if err := unmarking.Put(uint32(0), slices.Repeat([]bpf.OrchUnmarking{fresh}, len(perCPU))); err != nil {
		return fmt.Errorf("update unmarking: %w", err)
	}
	return nil
}

// RemoveMergeDevice frees the overlay's port, for a node that has left its cluster.
func RemoveMergeDevice() error {
	dev, err := findMergeDevice()
	if dev != nil {
		err = netlink.LinkDel(dev)
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete %s: %w", mergeDevice, err)
	}
	return nil
}

// Merging reports what keeps the kernel from merging the packets of other nodes.
func (d *Dataplane) Merging() (*api.Merging, error) {
	m := &api.Merging{}
	d.mu.Lock()
	if d.mergeErr != nil {
		m.DeviceError = d.mergeErr.Error()
	}
	d.mu.Unlock()
	cards, err := cardsOf(d.uplink)
	if err != nil {
		return nil, err
	}
	for _, card := range cards {
		on, err := offloadsOf(card.Attrs().Name)
		if err != nil {
			return nil, err
		}
		m.Cards = append(m.Cards, api.Card{
			Name: card.Attrs().Name, Driver: driverOf(card), GRO: on["rx-gro"], MergesDatagrams: on["rx-udp-gro-forwarding"] || on["rx-gro-list"],
		})
	}
	return m, nil
}
