package dataplane_test

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// Servers often have a bond or a VLAN device as uplink. Each node here has another kind, because an
// emulated machine needs seconds to load the programs of one node.
func TestStackedUplinks(t *testing.T) {
	needFabric(t)
	f := &fabric{t: t, mtu: 1500, stacks: map[string]stack{"n1": {bond: activeBackup}, "n2": {bond: hashing}, "n3": {vlan: true}}}
	f.needStacks()
	f.build(dataplane.ModeTC)
	newClusterOn(f).run([]clusterTest{
		{"tc/active-backup bond", func(_ *testing.T, c *cluster) { c.carriesAll(0) }},
		{"tc/hashing bond", func(_ *testing.T, c *cluster) { c.carriesAll(1) }},
		{"tc/VLAN", func(_ *testing.T, c *cluster) { c.carriesAll(2) }},
		{"tc/failover of a bond", testFailover},
		{"tc/the overlay uses both cards of a bond", testOverlayUsesBothCards},
		{"tc/VLAN on a bond", testVLANOnBond},
		{"xdp/bonds work, or are refused before Linux 5.15", testXDPOnBonds},
		{"xdp/VLAN is refused", func(_ *testing.T, c *cluster) { c.nodes[2].refusesXDP("is a VLAN device") }},
	})
}

// A stack describes an uplink above cards. The uplink is still called eth0, and the cards are eth1 and eth2.
type stack struct {
	bond string // options for `ip link add`; empty: one card
	vlan bool
}

const (
	activeBackup = "mode active-backup miimon 100"
	hashing      = "mode balance-xor xmit_hash_policy layer3+4" // hashes like 802.3ad, and need not negotiate
)

func (k stack) cards() []string {
	if k.bond == "" {
		return []string{"eth1"}
	}
	return []string{"eth1", "eth2"}
}

// needStacks skips the test if the kernel lacks a driver. The machines of tests/kernels count a skip as a failure.
func (f *fabric) needStacks() {
	f.t.Helper()
	f.prefix = fmt.Sprintf("dpt-drivers-%d", os.Getpid())
	err := f.space("probe").do(func() error {
		bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "probe"})
		if err := netlink.LinkAdd(bond); err != nil {
			return err
		}
		return netlink.LinkAdd(&netlink.Vlan{LinkAttrs: netlink.LinkAttrs{Name: "probe.7", ParentIndex: bond.Index}, VlanId: 7})
	})
	if errors.Is(err, unix.EOPNOTSUPP) {
		f.t.Skip("the kernel has no bonds or no VLAN devices; `make test-kernels` runs this test")
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// plugStack creates the eth0 of a namespace above its cards, and the matching devices in the switch. As on a
// wire, the cards get packets of the MTU, and merge them.
func (f *fabric) plugStack(sw, s *space, name string, k stack) {
	f.t.Helper()
	var ports []string
	for i, card := range k.cards() {
		port := name + "-" + card
		ports = append(ports, port)
		// The address is fixed, so that neighbours still reach a node whose stack was replaced.
		sw.ip(fmt.Sprintf("link add %s type veth peer name %s address 02:00:00:77:0%s:0%d netns %s\n", port, card, name[1:], i, s.name))
		sw.must(func() error { return errors.Join(netdev.SetSegmenting(port), netdev.SetTxChecksum(port, false)) })
		s.must(func() error { return netdev.SetGRO(card, true) })
	}
	s.ip(k.commands("eth0", k.cards()))
	if k.bond != activeBackup { // the switch knows nothing of such a bond
		sw.ip(k.commands(name, ports))
		ports = []string{name}
	}
	for _, port := range ports {
		sw.ip(fmt.Sprintf("link set %s master br0 up\n", port))
	}
}

// commands returns the ip commands that create the device top above the cards.
func (k stack) commands(top string, cards []string) string {
	var b strings.Builder
	below := cards[0]
	if k.bond != "" {
		if below = top; k.vlan {
			below += "-bond"
		}
		fmt.Fprintf(&b, "link add %s type bond %s\n", below, k.bond)
		for _, card := range cards {
			fmt.Fprintf(&b, "link set %s master %s\n", card, below)
		}
	}
	if k.vlan {
		fmt.Fprintf(&b, "link set %s up\nlink add %s link %[1]s type vlan id 7\n", below, top)
	}
	return b.String()
}

func (f *fabric) theSwitch() *space { return &space{fabric: f, name: f.prefix + "-sw"} }

// carriesAll sends each kind of traffic through the uplink of a node, counted from 0. The node is first the
// caller of a task on the next node, and then has the task.
func (c *cluster) carriesAll(node int) {
	c.t.Helper()
	next := (node + 1) % len(c.nodes)
	c.client.forgetMTUs()
	c.carries(node, next)
	c.carries(next, node)
	c.nodes[node].knowsCards(c.stacks[fmt.Sprint("n", node+1)].cards())
}

// carries calls the task of the node to, from a task of the node from and through that node's published port.
func (c *cluster) carries(from, to int) {
	c.t.Helper()
	entry, caller, web := c.nodes[from], c.web[from], c.web[to]
	client := &task{space: c.client, name: "client", node: entry}
	works := func(k *task, dest netip.AddrPort, seen netip.Addr) {
		k.asks(dest, web.name, seen)
		bytes := bulk(10) / 4
		if err := errors.Join(k.upload(dest, bytes), k.download(dest, bytes)); err != nil {
			c.t.Errorf("%s to %s: %v; verdicts %v, %v", k.name, dest, err, nonZero(entry), nonZero(web.node))
		}
		if c.t.Failed() {
			c.t.FailNow() // each further way would wait for its time limit
		}
	}
	c.wantNoneUnwritable(func() {
		for _, c.dsr = range []bool{true, false} {
			c.apply(c.backends(to + 1)...)
			works(client, entry.published(), clientAddr)
			works(client, entry.published6(), outer6(clientAddr))
		}
		for _, addr := range []netip.Addr{virtualIP, web.addr} {
			works(caller, netip.AddrPortFrom(addr, appPort), caller.addr)
			works(caller, netip.AddrPortFrom(inner6(addr), appPort), inner6(caller.addr))
		}
		client.asks(web.node.published(), web.name, clientAddr)
		client.asks(web.node.published6(), web.name, outer6(clientAddr))
	})
}

// knowsCards checks that the data plane looks at the offloads of the cards, and not of the devices above them.
func (n *node) knowsCards(names []string) {
	n.t.Helper()
	var got *api.Merging
	n.must(func() (err error) {
		got, err = n.dp.Merging()
		return err
	})
	var want []api.Card
	for _, name := range names {
		want = append(want, api.Card{Name: name, Driver: "veth", GRO: true})
	}
	if got.DeviceError != "" || !slices.Equal(got.Cards, want) {
		n.t.Errorf("merging of %s: %+v, want the cards %+v", n.name, got, want)
	}
}

// Open connections survive when the active card loses its link, and again when the other card does.
func testFailover(_ *testing.T, c *cluster) {
	n, sw := c.nodes[0], c.theSwitch()
	shows := func(s *space, device, text string) bool {
		return strings.Contains(run(c.t, "ip", "-n", s.name, "-d", "link", "show", "dev", device), text)
	}
	c.apply(c.backends(1, 2, 3)...)
	open := c.openMany(3)
	active, backup := "eth1", "eth2"
	if !shows(n.space, "eth0", "active_slave "+active) {
		active, backup = backup, active
	}
	for range 2 {
		c.await(func() bool { return shows(sw, "n1-"+backup, "state forwarding") }, "the switch does not use %s", backup)
		sw.ip("link set n1-" + active + " down\n")
		c.await(func() bool { return shows(n.space, "eth0", "active_slave "+backup) }, "the bond does not use %s", backup)
		open.mustAnswer(active + " has lost its link")
		c.openMany(1)
		sw.ip("link set n1-" + active + " up\n")
		active, backup = backup, active
	}
}

// The overlay's source port differs by connection, so two nodes can use more than one card between them.
func testOverlayUsesBothCards(t *testing.T, c *cluster) {
	const connections = 100 // a card gets under a tenth of them once in 10^17 runs
	n := c.nodes[1]
	sent := func(card string) (packets uint64) {
		n.must(func() error {
			dev, err := netlink.LinkByName(card)
			if err == nil {
				packets = dev.Attrs().Statistics.TxPackets
			}
			return err
		})
		return packets
	}
	c.apply()
	first, second := sent("eth1"), sent("eth2")
	for range connections {
		if _, _, err := c.web[1].who(c.web[2].app()); err != nil {
			t.Fatal(err)
		}
	}
	first, second = sent("eth1")-first, sent("eth2")-second
	if min(first, second) < (first+second)/10 {
		t.Errorf("the cards have sent %d and %d packets, want about the same", first, second)
	}
}

func testVLANOnBond(_ *testing.T, c *cluster) {
	n := c.nodes[2]
	n.ip("link del eth1\n") // with the VLAN devices at both ends
	c.stacks["n3"] = stack{bond: hashing, vlan: true}
	c.plug(c.theSwitch(), n.space, n.addr)
	n.must(n.dp.Close)
	n.open()
	c.carriesAll(2)
}

// A bond passes an XDP program on to its cards since Linux 5.15.
func testXDPOnBonds(t *testing.T, c *cluster) {
	if kernelIsBefore(t, 5, 15) {
		c.nodes[0].refusesXDP("is a bond")
		return
	}
	for i, n := range c.nodes[:2] {
		name := fmt.Sprint("n", i+1)
		for _, card := range c.stacks[name].cards() {
			c.prepareForXDP(c.theSwitch(), name+"-"+card)
		}
		n.must(n.dp.Close)
		n.mode = dataplane.ModeXDP
		n.open()
		if !n.hasXDP() {
			t.Errorf("%s has no XDP program: %s", n.name, n.dp.Describe())
		}
	}
	c.carriesAll(0)
	testFailover(t, c)
}

// refusesXDP checks that the error has the reason and a remedy. It leaves the node's data plane closed.
func (n *node) refusesXDP(reason string) {
	n.t.Helper()
	n.must(n.dp.Close)
	err := n.do(func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "eth0", Mode: dataplane.ModeXDP, MaxFlows: 16384, MaxSessions: 16384})
		return err
	})
	n.t.Log(err)
	if err == nil || !strings.Contains(err.Error(), "eth0 "+reason) || !strings.Contains(err.Error(), "use --datapath auto or tc") {
		n.t.Errorf("want an error that says that eth0 %s, and names the other modes", reason)
	}
}

func kernelIsBefore(t *testing.T, major, minor int) bool {
	t.Helper()
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		t.Fatal(err)
	}
	version := make([]int, 2)
	if _, err := fmt.Sscanf(unix.ByteSliceToString(uts.Release[:]), "%d.%d", &version[0], &version[1]); err != nil {
		t.Fatal(err)
	}
	return slices.Compare(version, []int{major, minor}) < 0
}
