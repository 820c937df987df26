package netdev

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// office is another machine's address in the pool.
var office = netip.MustParseAddrPort("10.150.3.7:8000")

// withOffice returns a fabric whose gateway has the address of the office, and a neighbour that uses the
// node as its router.
func withOffice(t *testing.T) (f *fabric, neighbour string) {
	f = newFabric(t)
	neighbour = f.neighbour(t)
	sh(t, neighbour, "ip route add default via "+sideAddr.String())
	sh(t, f.outside, fmt.Sprintf("ip address add %s/32 dev lo; ip route add %s via %s", office.Addr(), neighbourAddr, nodeAddr))
	listen(t, f.outside, office)
	listen(t, neighbour, netip.AddrPortFrom(neighbourAddr, 8000))
	return f, neighbour
}

func fromOffice(t *testing.T, f *fabric, to netip.AddrPort, within time.Duration) (conn net.Conn, err error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: office.Addr().AsSlice()}, Timeout: within}
	err = Do(f.outside, func() error {
		if conn, err = dialer.Dial("tcp", to.String()); err == nil {
			t.Cleanup(func() { conn.Close() })
		}
		return err
	})
	return conn, err
}

// The node routes for a container or a VPN. A machine in the pool is neither blocked nor masqueraded.
func TestRoutesForAMachineInThePool(t *testing.T) {
	f, neighbour := withOffice(t)
	if seen := seenAs(t, neighbour, office); seen != neighbourAddr.String() {
		t.Errorf("the office sees %s, want %s", seen, neighbourAddr)
	}
	conn, err := fromOffice(t, f, netip.AddrPortFrom(neighbourAddr, 8000), patience)
	if err != nil {
		t.Fatal(err)
	}
	var seen string
	if _, err := fmt.Fscan(conn, &seen); err != nil || seen != office.Addr().String() {
		t.Errorf("the office is seen as %s: %v", seen, err)
	}
}

func TestFirewallDoesNotTrustAMachineInThePool(t *testing.T) {
	f, _ := withOffice(t)
	iptables(t, f.node, "-P FORWARD DROP", "-N DOCKER-USER", "-A FORWARD -j DOCKER-USER")
	in(t, f.node, func() error { return f.links.Setup() })
	if _, err := fromOffice(t, f, netip.AddrPortFrom(neighbourAddr, 8000), 300*time.Millisecond); err == nil {
		t.Error("the office passes a firewall that forwards nothing")
	}
}

// The manual's rule lets tasks call the machine by an address outside the pool.
func TestTaskCallsAMachineInThePoolByAnotherAddress(t *testing.T) {
	f, _ := withOffice(t)
	task := newNS(t)
	f.attach(t, taskA, task, addrA)
	iptables(t, f.node, "-t nat -A PREROUTING -i orc+ -d 192.168.255.7 -j DNAT --to-destination 10.150.3.7")
	if seen := seenAs(t, task, netip.MustParseAddrPort("192.168.255.7:8000")); seen != nodeAddr.String() {
		t.Errorf("the office sees %s, want %s", seen, nodeAddr)
	}
}

func TestGatewaysAndPeers(t *testing.T) {
	f, _ := withOffice(t)
	var server net.Listener
	in(t, f.node, func() (err error) {
		server, err = net.Listen("tcp", ":22")
		return err
	})
	defer server.Close()
	for range 2 {
		if _, err := fromOffice(t, f, netip.AddrPortFrom(nodeAddr, 22), patience); err != nil {
			t.Fatal(err)
		}
		conn, err := server.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	var got []string
	for _, list := range []func() ([]api.UsedNetwork, error){Gateways, Peers} {
		in(t, f.node, func() error {
			used, err := list()
			for _, u := range used {
				got = append(got, fmt.Sprint(u.Prefix, ": ", u.By))
			}
			return err
		})
	}
	if diff := cmp.Diff([]string{"192.0.2.2/32: the gateway 192.0.2.2", "10.150.3.7/32: the connected machine 10.150.3.7"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
