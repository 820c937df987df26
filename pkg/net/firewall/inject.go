package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/rlimit"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// source is a TAP device: packets that we write to its file arrive on it. The kernel removes the device
// when the file is closed, also after a crash.
type source struct {
	link netlink.Link
	file *os.File
	mac  net.HardwareAddr
}

// sourceName has the prefix of the tasks' devices, so that firewall rules for these also apply to it.
const sourceName = "orctest%d"

func newSource() (*source, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = sourceName
	tap := &netlink.Tuntap{LinkAttrs: attrs, Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, NonPersist: true, Queues: 1}
	if err := netlink.LinkAdd(tap); err != nil {
		return nil, err
	}
	s := &source{link: tap, file: tap.Fds[0]}
	if err := netlink.LinkSetUp(tap); err != nil {
		s.close()
		return nil, err
	}
	link, err := netlink.LinkByIndex(tap.Index)
	if err != nil {
		s.close()
		return nil, err
	}
	s.mac = link.Attrs().HardwareAddr
	return s, nil
}

func (s *source) close() { _ = s.file.Close() }

// send injects the packet with this source port, and then its follower.
func (s *source) send(p Packet, port uint16) error {
	mac := s.mac
	if p.Device != "" {
		device, err := net.InterfaceByName(p.Device)
		if err != nil {
			return fmt.Errorf("look up %s: %w", p.Device, err)
		}
		if len(device.HardwareAddr) == len(mac) {
			mac = device.HardwareAddr
		}
		if err := s.redirect(device.Index); err != nil {
			return fmt.Errorf("redirect to %s: %w", p.Device, err)
		}
	} else if err := s.route(p); err != nil {
		return err
	}
	for id := range uint16(follower + 1) {
		if _, err := s.file.Write(frame(mac, p, port, id)); err != nil {
			return err
		}
	}
	return nil
}

// follower is the ID in the IP header of a second packet, sent right after the test packet. The kernel
// reports on both in order. So a report on the follower shows that no more reports on the test packet
// will come, without a timeout.
const follower = 1

// route adds a route to the packet's sender through the source. Without it, the kernel may drop the
// packet (rp_filter).
func (s *source) route(p Packet) error {
	to := &net.IPNet{IP: p.From.AsSlice(), Mask: net.CIDRMask(32, 32)}
	if err := netlink.RouteReplace(&netlink.Route{LinkIndex: s.link.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK}); err != nil {
		return fmt.Errorf("add a route to %s: %w", p.From, err)
	}
	return s.filter(nil)
}

// redirect makes packets from the source arrive on another device.
func (s *source) redirect(ifindex int) error {
	if err := rlimit.RemoveMemlock(); err != nil {
		return err
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "orch_test", Type: ebpf.SchedCLS, License: "Dual BSD/GPL",
		Instructions: asm.Instructions{
			asm.Mov.Imm(asm.R1, int32(ifindex)), //nolint:gosec // the kernel's indexes are that short
			asm.Mov.Imm(asm.R2, unix.BPF_F_INGRESS),
			asm.FnRedirect.Call(),
			asm.Return(),
		},
	})
	if err != nil {
		return err
	}
	defer program.Close() // the filter keeps a reference
	return s.filter(program)
}

// filter replaces the program that handles packets from the source. With nil, they arrive on the source
// itself.
func (s *source) filter(program *ebpf.Program) error {
	clsact := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: s.link.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}
	if err := netlink.QdiscDel(clsact); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove clsact: %w", err)
	}
	if program == nil {
		return nil
	}
	if err := netlink.QdiscAdd(clsact); err != nil {
		return fmt.Errorf("add clsact: %w", err)
	}
	err := netlink.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: s.link.Attrs().Index, Parent: netlink.HANDLE_MIN_INGRESS,
			Handle: 1, Priority: 1, Protocol: unix.ETH_P_ALL},
		Fd: program.FD(), Name: "orch_test", DirectAction: true,
	})
	if err != nil {
		return fmt.Errorf("add filter: %w", err)
	}
	return nil
}

// frame returns an Ethernet frame with a TCP SYN, or with an empty UDP datagram.
func frame(to net.HardwareAddr, p Packet, port, id uint16) []byte {
	const ethernet, ip = 14, 20
	transport := make([]byte, 8)
	protocol, sum := byte(unix.IPPROTO_UDP), 6
	if p.Protocol == "tcp" {
		transport = make([]byte, 20)
		protocol, sum = unix.IPPROTO_TCP, 16
		transport[12], transport[13] = 5<<4, 2 // length in words, SYN
		binary.BigEndian.PutUint16(transport[14:], 64240)
	} else {
		binary.BigEndian.PutUint16(transport[4:], 8)
	}
	binary.BigEndian.PutUint16(transport, port)
	binary.BigEndian.PutUint16(transport[2:], p.To.Port())

	b := make([]byte, ethernet+ip, ethernet+ip+len(transport))
	copy(b, to)
	b[6] = 2 // a local address
	binary.BigEndian.PutUint16(b[12:], unix.ETH_P_IP)
	header := b[ethernet:]
	header[0], header[8], header[9] = 4<<4|ip/4, 64, protocol
	binary.BigEndian.PutUint16(header[2:], uint16(ip+len(transport))) //nolint:gosec // at most 40
	binary.BigEndian.PutUint16(header[4:], id)
	copy(header[12:], p.From.AsSlice())
	copy(header[16:], p.To.Addr().AsSlice())
	binary.BigEndian.PutUint16(header[10:], checksum(header))

	pseudo := append(append([]byte{}, header[12:20]...), 0, protocol, 0, byte(len(transport)))
	binary.BigEndian.PutUint16(transport[sum:], checksum(append(pseudo, transport...)))
	return append(b, transport...)
}

// checksum is the internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum) //nolint:gosec // folded above
}
