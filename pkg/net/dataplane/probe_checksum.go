package dataplane

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Network cards can compute the checksum of a packet inside VXLAN, and some compute a wrong one. Probe
// cannot detect that, because its packets have no inner checksum. ProbeChecksum therefore sends its
// probes through a VXLAN device of the kernel, in a temporary network namespace. As with tasks'
// packets, the kernel leaves the checksums to the card.

// The inner addresses are for documentation (RFC 5737). They exist only in the namespace.
var (
	innerSource = netip.MustParsePrefix("192.0.2.1/24")
	innerDest   = netip.MustParseAddr("192.0.2.2")
)

const (
	innerHeader   = 20 + 8 // IPv4 and UDP
	checksumTries = 6
)

// ProbeChecksum tests the checksum of a packet inside VXLAN that another node receives. to is the
// node's address and VXLAN port.
func ProbeChecksum(ctx context.Context, uplink string, from netip.Addr, to netip.AddrPort) (api.Checksum, error) {
	fail := func(err error) (api.Checksum, error) {
		return api.ChecksumUnknown, fmt.Errorf("probe the checksums to %s: %w", to, err)
	}
	// This socket only reserves a port for the answers. They are read from a packet socket, which also
	// tells whether the kernel still has to compute the checksum.
	reserved, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		return fail(err)
	}
	defer reserved.Close()
	port := reserved.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	answers, err := listenOn(uplink, port)
	if err != nil {
		return fail(err)
	}
	defer unix.Close(answers)
	tunnel, err := openTunnel(from, to, port)
	if err != nil {
		return fail(err)
	}
	defer tunnel.close()
	for try := 0; try < checksumTries && ctx.Err() == nil; try++ {
		cookie := make([]byte, probeBytes)
		binary.BigEndian.PutUint64(cookie, uint64(time.Now().UnixNano()))
		if _, err := tunnel.conn.Write(cookie); err != nil {
			return fail(err)
		}
		if result := awaitChecksum(answers, cookie); result != api.ChecksumUnknown {
			return result, nil
		}
	}
	return api.ChecksumUnknown, ctx.Err()
}

// tunnel is a VXLAN device in its own network namespace, with a socket that sends through it.
type tunnel struct {
	inside *netlink.Handle // keeps the namespace
	link   netlink.Link
	conn   *net.UDPConn
}

// close removes the device at once. The kernel would remove it later, and refuse a new one until then.
func (t *tunnel) close() {
	if t.conn != nil {
		t.conn.Close()
	}
	if t.link != nil {
		_ = t.inside.LinkDel(t.link) // after an error, the device ends with the namespace
	}
	if t.inside != nil {
		t.inside.Close()
	}
}

// openTunnel returns a tunnel whose packets are probes for the other node. The answers arrive at port.
func openTunnel(from netip.Addr, to netip.AddrPort, port uint16) (*tunnel, error) {
	outside, err := netlink.NewHandle(unix.NETLINK_ROUTE) // a VXLAN device sends in the namespace of its creator
	if err != nil {
		return nil, err
	}
	defer outside.Close()
	t := &tunnel{}
	open := func(ns *os.File) (err error) {
		if t.inside, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
			return err
		}
		err = outside.LinkAdd(&netlink.Vxlan{
			LinkAttrs: netlink.LinkAttrs{Name: "probe", Namespace: netlink.NsFd(ns.Fd())},
			VxlanId:   probeKind << 16, SrcAddr: from.AsSlice(), Group: to.Addr().AsSlice(), Port: int(to.Port()),
			PortLow: int(port), PortHigh: int(port) + 1, // exclusive
		})
		if err == nil {
			t.link, err = t.inside.LinkByName("probe")
		}
		if err == nil {
			t.conn, err = dialInside(t.link, to.Addr())
		}
		if err != nil {
			return fmt.Errorf("create a VXLAN device: %w", err)
		}
		return nil
	}
	var thread errgroup.Group // a goroutine of its own, in case the thread cannot return
	thread.Go(func() error { return inNewNamespace(open) })
	if err := thread.Wait(); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// inNewNamespace runs fn in a new network namespace. The thread returns from there: if it is the
// first one of the process, it cannot end, and the whole process would seem to have moved.
func inNewNamespace(fn func(ns *os.File) error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer home.Close()
	defer func() {
		if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
	}()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	ns, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer ns.Close()
	return fn(ns)
}

// dialInside sets up the device in the thread's namespace, and opens a socket.
func dialInside(link netlink.Link, to netip.Addr) (*net.UDPConn, error) {
	mac := api.EndpointMAC(to)
	// With IPv6 the device would send multicast to the other node. IPv6 needs 1280 bytes.
	const noIPv6 = 1279
	err := errors.Join(
		netlink.LinkSetMTU(link, noIPv6),
		netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: innerSource.Addr().AsSlice(), Mask: net.CIDRMask(innerSource.Bits(), 32)}}),
		netlink.LinkSetUp(link))
	if err == nil {
		err = netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: innerDest.AsSlice(), HardwareAddr: mac[:], State: netlink.NUD_PERMANENT})
	}
	if err != nil {
		return nil, err
	}
	const discard = 9
	return net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(innerDest, discard)))
}

// listenOn opens a packet socket that receives the UDP packets for a port on a device, from the IP
// header on.
func listenOn(device string, port uint16) (fd int, err error) {
	dev, err := net.InterfaceByName(device)
	if err != nil {
		return -1, err
	}
	fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	const load, jump = unix.BPF_LD | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load | unix.BPF_B, K: 9}, // protocol
		{Code: jump, K: unix.IPPROTO_UDP, Jf: 3},
		{Code: load | unix.BPF_H, K: 22}, // destination port
		{Code: jump, K: uint32(port), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 16},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	wait := unix.NsecToTimeval(probeWait.Nanoseconds())
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: be16(unix.ETH_P_IP), Ifindex: dev.Index}))
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// awaitChecksum waits for the answer to one probe.
func awaitChecksum(fd int, cookie []byte) api.Checksum {
	buf, control := make([]byte, 2048), make([]byte, 256)
	for deadline := time.Now().Add(probeWait); time.Now().Before(deadline); {
		n, controls, _, _, err := unix.Recvmsg(fd, buf, control, 0)
		if err != nil || n < outerHeader+probeHeader+innerHeader+probeBytes {
			continue
		}
		inner := buf[outerHeader+probeHeader:][:innerHeader+probeBytes]
		if string(inner[innerHeader:]) != string(cookie) {
			continue
		}
		switch {
		case isUnfinished(control[:controls]):
			return api.ChecksumVirtual
		case segmentChecksum(unix.IPPROTO_UDP, len(inner)-20, inner[12:]) == 0: // the IP header has no options
			return api.ChecksumRight
		}
		return api.ChecksumWrong
	}
	return api.ChecksumUnknown
}

// isUnfinished reports whether the kernel marks a packet's checksum as not computed yet.
func isUnfinished(control []byte) bool {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		if m.Header.Level == unix.SOL_PACKET && m.Header.Type == unix.PACKET_AUXDATA && len(m.Data) >= 4 {
			return binary.NativeEndian.Uint32(m.Data)&unix.TP_STATUS_CSUMNOTREADY != 0
		}
	}
	return false
}
