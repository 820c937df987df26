package dataplane_test

import (
	"net/netip"
	"os"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// vpn forwards packets between tun devices, as WireGuard and Tailscale do between machines. These
// devices have no Ethernet headers.
type vpn struct {
	t *testing.T

	mu   sync.Mutex
	ends map[netip.Addr]*os.File
}

func newVPN(t *testing.T) *vpn {
	t.Helper()
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		t.Skip("no tun device can be made: ", err)
	}
	v := &vpn{t: t, ends: make(map[netip.Addr]*os.File)}
	t.Cleanup(v.close)
	return v
}

// join creates a device in a namespace, which gets the packets for the addresses.
func (v *vpn) join(s *space, device string, mtu int, addrs ...netip.Addr) {
	v.t.Helper()
	var end *os.File
	s.must(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		request, err := unix.NewIfreq(device)
		if err == nil {
			request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
			err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
		}
		end = os.NewFile(uintptr(fd), device)
		return err
	})
	s.ip("link set " + device + " mtu " + strconv.Itoa(mtu) + "\n")
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, addr := range addrs {
		v.ends[addr] = end
	}
	go v.forward(end)
}

// forward passes on packets from a device until it is closed.
func (v *vpn) forward(from *os.File) {
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		var to netip.Addr
		switch packet := buf[:n]; packet[0] >> 4 {
		case 4:
			to = netip.AddrFrom4([4]byte(packet[16:]))
		case 6:
			to = netip.AddrFrom16([16]byte(packet[24:]))
		}
		v.mu.Lock()
		end := v.ends[to]
		v.mu.Unlock()
		if end != nil {
			_, _ = end.Write(buf[:n]) // a full or closed device loses packets, as any network does
		}
	}
}

// close deletes the devices.
func (v *vpn) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, end := range v.ends {
		_ = end.Close() // again for each address
	}
	clear(v.ends)
}

// Nodes and clients that are joined by a VPN alone.
func TestVPN(t *testing.T) {
	needFabric(t)
	t.Run("vpn", func(t *testing.T) {
		f := &fabric{t: t, mtu: 1420, vpn: newVPN(t)}
		f.build(dataplane.ModeAuto)
		newClusterOn(f).run([]clusterTest{
			{"ingress", testIngress},
			{"ingress by ipv6", testIngress6},
			{"east west", testEastWest},
			{"task calls published port", testTaskCallsPublishedPort},
			{"transfers", func(_ *testing.T, c *cluster) { c.client.moves(c.nodes[0].published(), c.mtu) }},
			{"large datagrams", testLargeDatagrams},
			{"too big", testTooBig},
			{"fragments", testFragments},
			{"entrances", testEntrances},
			{"errors follow the flow", testErrorsFollowTheFlow},
			{"reset by the program", testResetByTheProgram},
			{"encrypted", testEncrypted},
		})
	})
}
