package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/thread"
)

const (
	batch   = 64 // packets of one system call
	saddrAt = 14 + 12
)

// wire sends SYNs of blocked sources to a node, through a veth pair.
type wire struct {
	sender, node host
	socket       int
	frames       [batch][60]byte
	messages     [batch]message
	sent         int
	attached     link.Link // the garbage collector would detach it
}

// message is struct mmsghdr of sendmmsg(2).
type message struct {
	header unix.Msghdr
	_      uint32 // the length that was sent
}

func newWire() (*wire, error) {
	w := new(wire)
	if err := newHosts(&w.node, &w.sender); err != nil {
		return nil, err
	}
	if err := errors.Join(
		w.sender.ip("link add %s up type veth peer name %[1]s address %s netns %s", card, mac(nodeAddr(1)), w.node),
		w.node.ip("address add %s/24 dev %s\nlink set %[2]s up", nodeAddr(1), card), w.sender.enter()); err != nil {
		return nil, err
	}
	device, err := net.InterfaceByName(card)
	if err != nil {
		return nil, err
	}
	if w.socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("make a packet socket: %w", err)
	}
	for i := range w.frames { // without checksums: nothing reads them before the drop
		f := w.frames[i][:]
		ip, tcp := f[14:], f[34:]
		copy(f, slices.Concat(mac(nodeAddr(1)), device.HardwareAddr, []byte{8, 0}))
		ip[0], ip[3], ip[8], ip[9] = 0x45, 40, 64, unix.IPPROTO_TCP
		copy(ip[16:], nodeAddr(1).AsSlice())
		binary.BigEndian.PutUint16(tcp, uint16(40000+i))
		binary.BigEndian.PutUint16(tcp[2:], firstPort)
		tcp[12], tcp[13] = 5<<4, 0x02 // SYN
		w.messages[i].header = unix.Msghdr{Iov: &unix.Iovec{Base: &f[0], Len: uint64(len(f))}, Iovlen: 1}
	}
	return w, errors.Join(unix.Bind(w.socket, &unix.SockaddrLinklayer{Ifindex: device.Index}),
		unix.SetsockoptInt(w.socket, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1))
}

// send sends a batch from the next sources.
func (w *wire) send(sources [][4]byte) error {
	for i := range w.frames {
		copy(w.frames[i][saddrAt:], sources[(w.sent+i)%len(sources)][:])
	}
	n, _, errno := unix.Syscall6(unix.SYS_SENDMMSG, uintptr(w.socket), uintptr(unsafe.Pointer(&w.messages)), batch, 0, 0, 0)
	if errno != 0 || n != batch {
		return fmt.Errorf("sent %d packets of %d: %w", int(n), batch, errno)
	}
	w.sent += batch
	return nil
}

// dropAll attaches a program that drops every packet unread.
func (w *wire) dropAll(mode dataplane.Mode) error {
	const xdpDrop = 1 // XDP_DROP of linux/bpf.h
	kind, verdict := ebpf.SchedCLS, int32(netlink.TC_ACT_SHOT)
	if mode == dataplane.ModeXDP {
		kind, verdict = ebpf.XDP, xdpDrop
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: kind, License: "GPL", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, verdict), asm.Return()}})
	if err := errors.Join(err, w.node.enter()); err != nil {
		return err
	}
	defer program.Close() // the attachment holds a reference
	device, err := netlink.LinkByName(card)
	if err != nil {
		return err
	}
	if mode == dataplane.ModeXDP {
		return netlink.LinkSetXdpFdWithFlags(device, program.FD(), unix.XDP_FLAGS_DRV_MODE)
	}
	index := device.Attrs().Index
	w.attached, err = link.AttachTCX(link.TCXOptions{Interface: index, Program: program, Attach: ebpf.AttachTCXIngress})
	if !errors.Is(err, ebpf.ErrNotSupported) {
		return err
	}
	// Before Linux 6.6, orch uses a filter too.
	return errors.Join(
		netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}),
		netlink.FilterAdd(&netlink.BpfFilter{
			FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Protocol: unix.ETH_P_ALL},
			Fd:          program.FD(), DirectAction: true,
		}))
}

// dropByNftables drops blocked sources in the earliest hook. Only the packets that pass are counted, at no cost for the others.
func (w *wire) dropByNftables() error {
	return w.node.nft(fmt.Sprintf(`table netdev bench {
		%s
		counter passed {}
		chain early {
			type filter hook ingress device %s priority -500
			ip saddr @blocked drop
			counter name passed drop
		}
	}
	`, nftBlocked(), card))
}

// checkNftables checks that no blocked packet has passed the set, and that other packets do.
func (w *wire) checkNftables() error {
	if err := w.send([][4]byte{stranger.As4()}); err != nil {
		return err
	}
	passed, err := w.node.nftCounter("netdev", "passed")
	if err == nil && passed != batch {
		return fmt.Errorf("%d packets passed the set of nftables, not %d", passed, batch)
	}
	return err
}

// The nodes of a flood.
const (
	bareTC = iota
	bareXDP
	nftables
	orchTC
	orchXDP
	wires
)

// flood measures a blocked packet.
func flood(out *figures.Report, rounds int) (err error) {
	var all [wires]*wire
	for i := range all {
		if all[i], err = newWire(); err != nil {
			return err
		}
	}
	tc, tcErr := all[orchTC].node.startOrch(dataplane.ModeTC, ruledPlan(1, 0))
	xdp, xdpErr := all[orchXDP].node.startOrch(dataplane.ModeXDP, ruledPlan(1, 0))
	if err := errors.Join(tcErr, xdpErr, all[bareTC].dropAll(dataplane.ModeTC), all[bareXDP].dropAll(dataplane.ModeXDP), all[nftables].dropByNftables()); err != nil {
		return err
	}
	table := figures.Table{{"a blocked packet, ns", "nftables", "orch at TC", "orch at XDP (on veth)"}}
	for _, n := range []int{blocks, 100} { // the entries of few sources stay in the CPU's cache
		const stride = 7919 // a prime, for another order than that in which the tables were filled
		sources := listOf(n, func(i int) [4]byte { return blockedAddr(i * stride % blocks).As4() })
		costs, err := thread.Interleave(rounds, 4, listOf(wires, func(i int) thread.Work {
			return thread.Work{Enter: all[i].sender.enter, Step: func() error { return all[i].send(sources) }}
		}))
		if err != nil {
			return err
		}
		cost := func(i, bare int) string { return costs[i].Minus(costs[bare]).Per(batch).Spread(0) }
		table.Add(fmt.Sprintf("from %s sources in turn", figures.Count(n)),
			cost(nftables, bareTC), cost(orchTC, bareTC), cost(orchXDP, bareXDP))
	}
	if err := all[nftables].checkNftables(); err != nil {
		return err
	}
	for i, plane := range map[int]*dataplane.Dataplane{orchTC: tc, orchXDP: xdp} {
		dropped, err := orchDrops(plane)(api.RuleBlock)
		if err != nil {
			return err
		}
		if dropped != uint64(all[i].sent) {
			return fmt.Errorf("orch has blocked %d packets of %d", dropped, all[i].sent)
		}
	}
	out.Block("flood", fmt.Sprintf("Median (and quartiles) of %s interleaved rounds; %s blocked addresses",
		figures.Count(rounds), figures.Count(blocks)), table)
	return nil
}

// oneMoreBlock measures Apply for a plan that has one more blocked address.
func oneMoreBlock(out *figures.Report, _ int) error {
	w, err := newWire()
	if err != nil {
		return err
	}
	p := ruledPlan(1, 0)
	plane, err := w.node.startOrch(dataplane.ModeTC, p)
	if err != nil {
		return err
	}
	var took figures.Spread
	for i := range 15 {
		addr := blockedAddr(blocks + i)
		p.Generation++
		p.Rules.Blocked = slices.Concat(p.Rules.Blocked, []netip.Prefix{single(addr)})
		runtime.GC() // collect the previous plan
		began := time.Now()
		if err := plane.Apply(context.Background(), p); err != nil {
			return err
		}
		took = append(took, time.Since(began))
		if err := w.send([][4]byte{addr.As4()}); err != nil {
			return err
		}
	}
	dropped, err := orchDrops(plane)(api.RuleBlock)
	if err == nil && dropped != uint64(w.sent) {
		return fmt.Errorf("the new blocks have dropped %d packets of %d", dropped, w.sent)
	}
	out.Inline("apply", "%s (median of %d; at most %s)", figures.Duration(took.At(0.5)), len(took), figures.Duration(took.At(1)))
	return err
}
