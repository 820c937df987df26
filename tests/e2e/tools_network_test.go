package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// These tests give the uplink of a node to a real network manager, and count the connections that fail meanwhile.

func TestToolNetworkd(t *testing.T) {
	const (
		start   = "start networkd /usr/lib/systemd/systemd-networkd; until networkctl status eth0 | grep -q 'State: routable (configured'; do sleep 0.2; done\n"
		restart = "stop networkd USR2\n" + start
		dhcp    = `[Network]\nDHCP=ipv4\n[DHCPv4]\nUseMTU=yes\n`
		static  = `[Network]\nAddress=10.201.0.12/24\nGateway=10.201.0.100\n`
	)
	file := func(name, match, rest string) string {
		return fmt.Sprintf("printf '[Match]\\n%s\\n%s' >/etc/systemd/network/%s.network\n", match, rest, name)
	}
	m := newManagedNode(t)
	m.step(t, "static start", file("10-uplink", "Name=eth0", static)+start)
	m.step(t, "static restart", restart)
	m.step(t, "static reconfigure", "networkctl reconfigure eth0")
	t.Run("static MTU", func(t *testing.T) {
		m.node.run(t, file("10-uplink", "Name=eth0", static+`[Link]\nMTUBytes=1450\n`)+"networkctl reload")
		m.download(t, 1450)
		m.setOthersMTU(t, 1500)
	})
	m.step(t, "reload to DHCP", file("10-uplink", "Name=eth0", dhcp)+"networkctl reload")
	m.step(t, "restart", restart)
	m.step(t, "as netplan apply", "touch /etc/systemd/network/*; networkctl reload; networkctl reconfigure eth0")
	m.step(t, "Type=ether", file("20-all", "Type=ether", dhcp)+"networkctl reload")
	m.step(t, "Name=*", file("20-all", "Name=*", dhcp)+restart)
	m.leases(t, "networkctl reconfigure eth0")
	t.Run("without the package", func(t *testing.T) { // as after its installation, until the next reload
		m.node.run(t, "rm /usr/lib/systemd/network/00-orch.network; networkctl reload")
		time.Sleep(aftermath)
		m.awaitPaths(t)
	})
}

func TestToolNMcli(t *testing.T) {
	const start = "start nm NetworkManager --debug; until nmcli -g GENERAL.STATE device show eth0 | grep -q ^100; do sleep 0.2; done\n"
	m := newManagedNode(t)
	m.step(t, "start", start)
	m.step(t, "connection up", "nmcli connection add type ethernet con-name uplink ifname eth0 connection.autoconnect-priority 1 ipv6.method ignore; nmcli connection up uplink")
	m.step(t, "restart", "stop nm\n"+start)
	m.step(t, "reapply", "nmcli connection modify uplink ipv4.dns-search example.com; nmcli device reapply eth0")
	m.step(t, "reload", "nmcli general reload; nmcli connection reload")
	m.step(t, "profile for all", "nmcli connection add type ethernet con-name all connection.multi-connect multiple")
	m.step(t, "networking off and on", "nmcli networking off; nmcli networking on")
	m.leases(t, "nmcli connection up uplink")
	if devices := m.node.run(t, "nmcli -t -f DEVICE,STATE device | grep ^orc | grep -v :unmanaged || :"); devices != "" {
		t.Errorf("NetworkManager manages devices of orch:\n%s", devices)
	}
}

func TestToolDhclient(t *testing.T) {
	const start = "start dhclient dhclient -d eth0"
	const restart = "stop dhclient; ip -4 address flush eth0; ip link set eth0 down; ip link set eth0 up\n" + start
	m := newManagedNode(t)
	m.step(t, "start", "ip -4 address flush eth0\n"+start)
	m.step(t, "ifdown and ifup", restart)
	m.leases(t, restart)
}

// As a service, dhcpcd configures all devices.
func TestToolDhcpcd(t *testing.T) {
	const start = "start dhcpcd dhcpcd --nobackground --nodev"
	m := newManagedNode(t)
	m.underLoad(t, "start", absenceGrace, func(t *testing.T) { m.node.run(t, "ip -4 address flush eth0\n"+start) })
	m.step(t, "restart", "stop dhcpcd\n"+start)
	m.step(t, "rebind", "dhcpcd --rebind")
	m.leases(t, "dhcpcd --rebind")
}

// managedNode is the worker n2 of a lab. The lab's client is its DHCP server.
type managedNode struct {
	*cluster
	node, server hostSystem
	paths        []netPath
	state        string // see orchState
}

const (
	// orchState prints orch's devices, with their addresses, routes and neighbours, orch's rules, and the hooks of tc filters.
	orchState = `{ ip -o link | cut -d' ' -f2,3; ip -o address | cut -d' ' -f2-; ip route show table all; ip neighbour show nud permanent; ip rule; tc qdisc; } |
		grep -E 'orc|unreachable|suppress|clsact' | grep -vE '^multicast|fe80:' | sed -E 's/ (src [0-9.]+|metric 1) / /' | sort -u`
	// vpnTable would take the replies to tasks, if orch's rule were missing.
	vpnTable = "ip route add blackhole 10.128.0.0/10 table 52 proto kernel; ip rule add pref 5270 table 52 proto kernel"
	hasLease = "ip -4 address show eth0 | grep -q '10.201.0.12/24.* dynamic'"
)

func newManagedNode(t *testing.T) *managedNode {
	onlyWithTools(t)
	programs := unpackNetworkManagers(t)
	// The node's tasks outlast the time without an address.
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, Segmenting: true, Lease: 2 * time.Minute})
	m := &managedNode{cluster: c, node: c.boot(t, "n2", programs), server: c.boot(t, lab.ClientName, programs)}
	m.offer(t, "10.201.0.12", 1500)
	m.node.run(t, vpnTable)
	m.node.run(t, "tc qdisc replace dev eth0 clsact") // as orch does before Linux 6.6
	c.deploy(t, "everywhere", "v1")
	c.run(t, "n1", "address", "add", siteAddr.String())
	c.moveAddress(t, siteAddr, "n2")
	m.findPaths(t)
	return m
}

func (m *managedNode) findPaths(t *testing.T) {
	tasks := m.mustServe(t, "everywhere_web")
	slices.SortFunc(tasks, func(a, b api.TaskEntry) int { return strings.Compare(a.NodeName, b.NodeName) })
	m.paths = m.pathsOf(t, "n2", tasks[1], tasks[0])
	m.awaitPaths(t)
	m.state = m.node.run(t, orchState)
}

// offer starts or restarts the DHCP server. It is ISC's, because a lease of dnsmasq lasts at least two minutes.
func (m *managedNode) offer(t *testing.T, addr string, mtu int) {
	t.Helper()
	m.server.run(t, fmt.Sprintf(`[ ! -e /run/dhcpd.service ] || stop dhcpd
		echo 'authoritative; default-lease-time 20; max-lease-time 20;
			subnet 10.201.0.0 netmask 255.255.255.0 { option routers 10.201.0.100; option interface-mtu %d; }
			host n2 { hardware ethernet 02:6c:0a:c9:00:0c; fixed-address %s; }' >/etc/dhcp/dhcpd.conf
		touch /var/lib/dhcp/dhcpd.leases; start dhcpd dhcpd -4 -d --no-pid eth0`, mtu, addr))
}

func (m *managedNode) awaitPaths(t *testing.T) {
	t.Helper()
	for _, path := range m.paths {
		await(t, patience, "the path works", path.connect)
	}
}

// step runs a script on the node.
func (m *managedNode) step(t *testing.T, name, script string) {
	m.underLoad(t, name, gapGrace, func(t *testing.T) { m.node.run(t, script) })
}

const (
	// gapGrace is the time that orch may take to follow when the machine's network returns.
	gapGrace = 150 * time.Millisecond
	// absenceGrace is the same after an absence that the other nodes have noticed.
	absenceGrace = 10 * time.Second
	// aftermath is how long a manager is watched after a command. It works in the background.
	aftermath = 3 * time.Second
)

// underLoad makes a change. Afterwards, all paths must work, and orch's part of the network must be as before.
func (m *managedNode) underLoad(t *testing.T, name string, grace time.Duration, change func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		m.moveAddress(t, siteAddr, "n2")
		m.awaitPaths(t)
		gaps := m.watchGaps(t)
		load, began := startPaths(t, m.paths), time.Now()
		defer func() { load.end(t, began, gaps(), grace) }()
		change(t)
		time.Sleep(aftermath)
		m.awaitPaths(t)
		if diff := cmp.Diff(m.state, m.node.run(t, orchState)); diff != "" {
			t.Errorf("orch's part of the network (-before +after):\n%s", diff)
		}
	})
}

// watchGaps notes when the node's address or default route goes or comes. Such a gap may be too short for the load to find it.
func (m *managedNode) watchGaps(t *testing.T) (end func() []time.Time) {
	ns, err := netns.GetFromPath(m.find("n2").NetNS)
	mustDo(t, err)
	defer ns.Close()
	updates, done, result := make(chan netlink.RouteUpdate), make(chan struct{}), make(chan []time.Time)
	mustDo(t, netlink.RouteSubscribeAt(ns, updates, done))
	go func() {
		var gaps []time.Time
		for u := range updates {
			isOwn := u.Dst != nil && u.Dst.String() == "10.201.0.12/32"
			if u.Type == syscall.RTM_DELROUTE && (isOwn || u.Gw.To4() != nil) {
				gaps = append(gaps, time.Now())
			}
		}
		result <- gaps
	}()
	return func() []time.Time {
		close(done)
		return <-result
	}
}

// leases goes through what a DHCP server may do. The script askAgain makes the node take the server's options anew.
func (m *managedNode) leases(t *testing.T, askAgain string) {
	m.node.await(t, "the node has a lease", hasLease)
	t.Run("new task", func(t *testing.T) {
		m.run(t, "n1", "restart", "everywhere_web")
		m.settle(t)
	})
	m.findPaths(t)
	m.underLoad(t, "renewal", gapGrace, func(t *testing.T) {
		m.server.run(t, ": >/var/log/dhcpd.log")
		m.server.await(t, "the lease is renewed", "grep -q DHCPACK /var/log/dhcpd.log")
	})
	m.underLoad(t, "expiry", absenceGrace, func(t *testing.T) {
		m.server.run(t, "stop dhcpd")
		m.node.await(t, "the lease ends", "! "+hasLease)
		m.offer(t, "10.201.0.12", 1500)
		m.node.await(t, "the node has a lease", hasLease)
	})
	t.Run("MTU", func(t *testing.T) {
		m.offer(t, "10.201.0.12", 1400)
		m.node.run(t, askAgain)
		m.download(t, 1400)
	})
	t.Run("new address", m.changeAddress)
}

func (m *managedNode) setOthersMTU(t *testing.T, mtu int) {
	for _, other := range []string{"n1", lab.ClientName} {
		ipIn(t, m.NamespaceName(other), fmt.Sprintf("link set eth0 mtu %d\n", mtu))
	}
}

// download expects that a task with the former MTU still sends large responses, once the network has a smaller one.
func (m *managedNode) download(t *testing.T, mtu int) {
	m.node.await(t, "the uplink has the MTU", fmt.Sprintf("{ ip link show eth0; ip route; } | grep -q 'mtu %d'", mtu))
	m.setOthersMTU(t, mtu)
	m.awaitPaths(t)
	for _, path := range m.paths {
		if !path.toTask {
			continue
		}
		began := time.Now()
		for range 10 { // a published port also leads to the other node's task
			_, err := fetch(path.from.http(requestTime), "http://"+path.to+"/bytes?n=100000")
			mustDo(t, err)
		}
		t.Logf("%s: the downloads took %.2f s", path.name, time.Since(began).Seconds())
	}
}

// changeAddress expects that the node's log and its commands say what to do.
func (m *managedNode) changeAddress(t *testing.T) {
	const advice = "give it that address again, or put `--advertise-addr 10.201.0.77` into ORCH_OPTS"
	m.offer(t, "10.201.0.77", 1400)
	m.node.await(t, "the node has another address", "ip -4 address show eth0 | grep -q 10.201.0.77 && ! "+hasLease)
	time.Sleep(aftermath)
	for _, command := range []string{"info", "doctor"} {
		out, err := m.Orch(t.Context(), "n2", command)
		if all := fmt.Sprint(string(out), err); !strings.Contains(strings.Join(strings.Fields(all), " "), advice) {
			t.Errorf("orch %s gives no advice:\n%s", command, all)
		}
	}
	if log, err := os.ReadFile(m.find("n2").Log()); err != nil || !strings.Contains(string(log), advice) {
		t.Error(errors.Join(errors.New("the log gives no advice"), err))
	}
	m.offer(t, "10.201.0.12", 1400)
	m.awaitPaths(t)
}
