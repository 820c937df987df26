package dataplane

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/cilium/ebpf/asm"
	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
)

// harmfulOffloads returns the offloads with which a driver would lose the programs' packets.
// bpf/offload.h explains tunnel marks.
func harmfulOffloads(driver string, clearsMarks bool) (offloads []string) {
	if !clearsMarks {
		// It merges the datagrams inside VXLAN as a list, which is lost in unmerge (Linux 6.12 and 7.2).
		offloads = append(offloads, "rx-gro-list")
	}
	switch {
	case driver == "veth":
		// Servers of QUIC send several datagrams in one buffer (UDP_SEGMENT, udp(7)). A veth would
		// pass it on whole, unlike a card, and leave the cutting to the other node.
		offloads = append(offloads, "tx-udp-segmentation")
	case driver == "virtio_net" && !clearsMarks:
		// Since Linux 6.17 the driver hands tunnel marks to the hypervisor, which drops a merged
		// reply to a client: it has the marks, but no tunnel.
		offloads = append(offloads, "tx-udp_tnl-segmentation", "tx-udp_tnl-csum-segmentation")
	}
	return offloads
}

// fitOffloads turns off the harmful offloads of a device's cards.
func fitOffloads(ifindex int) error {
	cards, err := cardsOf(ifindex)
	for _, card := range cards {
		err = errors.Join(err, turnOff(card.Attrs().Name, harmfulOffloads(driverOf(card), clearsMarks())), limitMerging(card))
	}
	return err
}

// mostMerged is the kernel's default limit of a merged packet. A longer one (BIG TCP) does not fit into the
// length fields of IP and UDP, on which the programs and the overlay rely.
const mostMerged = 65536

func limitMerging(card netlink.Link) (err error) {
	if card.Attrs().GROMaxSize > mostMerged {
		err = netlink.LinkSetGROMaxSize(card, mostMerged)
	}
	if card.Attrs().GROIPv4MaxSize > mostMerged {
		err = errors.Join(err, netlink.LinkSetGROIPv4MaxSize(card, mostMerged))
	}
	if err != nil {
		return fmt.Errorf("limit the merged packets of %s to 64 KB: %w", card.Attrs().Name, err)
	}
	return nil
}

// clearsMarks reports whether the kernel clears the tunnel marks when the programs remove VXLAN.
var clearsMarks = sync.OnceValue(func() bool {
	const atMAC, decapUDP = 1, 1 << 10 // BPF_ADJ_ROOM_MAC and BPF_F_ADJ_ROOM_DECAP_L4_UDP of linux/bpf.h
	p, err := newTCProgram("orch_probe",
		asm.Mov.Imm(asm.R2, -api.OverlayOverhead), asm.Mov.Imm(asm.R3, atMAC), asm.Mov.Imm(asm.R4, decapUDP),
		asm.FnSkbAdjustRoom.Call(), asm.Return())
	if err != nil {
		return false
	}
	defer p.Close()
	frame := make([]byte, 128)
	frame[12] = 0x08 // IPv4
	result, _, err := p.Test(frame)
	return err == nil && result == 0
})

// cardsOf returns the cards below a bond, bridge or VLAN device. Any other device is its own card, and
// so is one that has none below it.
func cardsOf(ifindex int) ([]netlink.Link, error) {
	dev, err := netlink.LinkByIndex(ifindex)
	if err != nil {
		return nil, fmt.Errorf("look up interface %d: %w", ifindex, err)
	}
	var below []int
	switch dev.Type() {
	case "vlan":
		if dev.Attrs().NetNsID < 0 { // otherwise its parent is in another namespace
			below = []int{dev.Attrs().ParentIndex}
		}
	case "bond", "bridge":
		all, err := netlink.LinkList()
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // by a container's veth, not by a card
			return nil, fmt.Errorf("list interfaces: %w", err)
		}
		for _, port := range all {
			if port.Attrs().MasterIndex == ifindex && !isGuest(port) {
				below = append(below, port.Attrs().Index)
			}
		}
	}
	if below == nil {
		return []netlink.Link{dev}, nil
	}
	var cards []netlink.Link
	for _, index := range below {
		more, err := cardsOf(index)
		if err != nil {
			return nil, err
		}
		cards = append(cards, more...)
	}
	return cards, nil
}

// isGuest reports whether the port of a bridge leads to a container or a virtual machine. If the node is a container
// itself, its own card is a veth too.
func isGuest(port netlink.Link) bool {
	return port.Type() == "tuntap" || port.Type() == "veth" && !strings.HasPrefix(port.Attrs().Name, "eth")
}

// offloadsOf returns which offloads of a device are on, by their names in `ethtool -k`.
func offloadsOf(device string) (on map[string]bool, err error) {
	tool, err := ethtool.NewEthtool()
	if err == nil {
		defer tool.Close()
		on, err = tool.Features(device)
	}
	if err != nil {
		return nil, fmt.Errorf("read the offloads of %s: %w", device, err)
	}
	return on, nil
}

// turnOff skips offloads that are off, or that the kernel does not know.
func turnOff(device string, offloads []string) error {
	if len(offloads) == 0 {
		return nil
	}
	on, err := offloadsOf(device)
	if err != nil {
		return err
	}
	change := make(map[string]bool)
	for _, name := range offloads {
		if on[name] {
			change[name] = false
		}
	}
	if len(change) == 0 {
		return nil
	}
	tool, err := ethtool.NewEthtool()
	if err == nil {
		defer tool.Close()
		err = tool.Change(device, change)
	}
	if err != nil {
		return fmt.Errorf("turn off %v of %s: %w", offloads, device, err)
	}
	return nil
}
