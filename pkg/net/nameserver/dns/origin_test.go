package dns_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/need"
)

// The addresses exist only in the test's namespaces.
const (
	publicServer   = "198.51.100.53" // on the internet, and through the tunnel
	providerServer = "198.51.100.54" // on the internet; refuses clients of the VPN
	lanServer      = "192.168.7.53"
	tunnelServer   = "10.64.0.1"
	nodeServer     = "203.0.113.1" // the node's own address
	sidecarTask    = "10.128.0.5"
	thisNode       = "/proc/thread-self/ns/net"
)

// inOwnNetwork reports whether this process has a network namespace of its own. If not, it runs the test in one that has.
func inOwnNetwork(t *testing.T) bool {
	const marker = "ORCH_TEST_OWN_NETWORK"
	need.Root(t)
	need.Program(t, "ip")
	need.Program(t, "ss")
	need.Program(t, "nft")
	if os.Getenv(marker) != "" {
		return true
	}
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), marker+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

func shell(t *testing.T, netns, script string) {
	t.Helper()
	var out []byte
	if err := netdev.Do(netns, func() (err error) {
		out, err = exec.Command("sh", "-ec", script).CombinedOutput()
		return err
	}); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// journal has what the upstreams and the name server's rules have seen.
type journal struct {
	mu     sync.Mutex
	events []string
}

func (j *journal) add(event string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = append(j.events, event)
}

// take returns the events of a name, and forgets all.
func (j *journal) take(name string) (events []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, event := range j.events {
		if event, ok := strings.CutPrefix(event, name); ok {
			events = append(events, event)
		}
	}
	j.events = nil
	return events
}

// resolver answers queries one after the other with rcode, and records their senders.
func (j *journal) resolver(t *testing.T, netns, place, addr string, rcode int) {
	var conn net.PacketConn
	if err := netdev.Do(netns, func() (err error) {
		conn, err = net.ListenPacket("udp", net.JoinHostPort(addr, "53"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { conn.Close(); serving.Wait() })
	serving.Go(func() {
		for buf := make([]byte, 512); ; {
			n, from, err := conn.ReadFrom(buf)
			q := new(mdns.Msg)
			if err != nil || q.Unpack(buf[:n]) != nil {
				return
			}
			sender, known := map[string]string{sidecarTask: "task", "fd00::a80:5": "task", "10.64.0.2": "tunnel"}[from.(*net.UDPAddr).IP.String()]
			if !known {
				sender = "host"
			}
			j.add(q.Question[0].Name + sender + " asks " + place)
			reply := new(mdns.Msg).SetRcode(q, rcode)
			reply.Answer = []mdns.RR{record(t, q.Question[0].Name+" 60 A 192.0.2.1")}
			packet, _ := reply.Pack()
			conn.WriteTo(packet, from)
		}
	})
}

// vpnNetwork connects a task to this process's namespace, which is the node, and by a tunnel to a VPN. It returns the
// task's namespace. The node does not masquerade, so that the servers can tell it from the task.
func vpnNetwork(t *testing.T, j *journal) (task string) {
	task, world, vpn := namespace(t), namespace(t), namespace(t)
	pid := func(netns string) string { return strings.Split(netns, "/")[2] }
	shell(t, thisNode, fmt.Sprintf(`ip link set lo up; echo 1 >/proc/sys/net/ipv4/ip_forward
		ip link add orc0 type veth peer eth0 netns %[1]s; ip link add up0 type veth peer eth0 netns %[2]s
		ip link add tun0 netns %[1]s type veth peer eth0 netns %[3]s
		ip addr add 10.128.0.1/24 dev orc0; ip addr add fd00::1/64 dev orc0 nodad; ip addr add 203.0.113.1/24 dev up0
		ip addr add 2001:db8::53/128 dev lo nodad; ip link set orc0 up; ip link set up0 up; ip route add default via 203.0.113.2`, pid(task), pid(world), pid(vpn)))
	shell(t, world, `ip link set eth0 up; ip addr add 203.0.113.2/24 dev eth0; ip route add default via 203.0.113.1
		for a in 198.51.100.53 198.51.100.54 192.168.7.53 169.254.7.53 100.100.7.53; do ip addr add $a dev lo; done`)
	shell(t, vpn, `ip link set eth0 up; ip addr add 10.64.0.1/24 dev eth0; ip addr add 198.51.100.53 dev lo; ip addr add 198.51.100.54 dev lo`)
	shell(t, task, `ip link set eth0 up; ip addr add 10.128.0.5/24 dev eth0; ip route add default via 10.128.0.1
		ip addr add fd00::a80:5/64 dev eth0 nodad; ip link set tun0 up; ip addr add 10.64.0.2/24 dev tun0`)
	for _, addr := range []string{publicServer, providerServer, lanServer, "169.254.7.53", "100.100.7.53"} {
		j.resolver(t, world, "world", addr, mdns.RcodeSuccess)
	}
	for _, addr := range []string{"127.0.0.53", nodeServer, "2001:db8::53"} {
		j.resolver(t, thisNode, "node", addr, mdns.RcodeSuccess)
	}
	j.resolver(t, vpn, "vpn", publicServer, mdns.RcodeSuccess)
	j.resolver(t, vpn, "vpn", tunnelServer, mdns.RcodeSuccess)
	j.resolver(t, vpn, "vpn", providerServer, mdns.RcodeRefused)
	j.resolver(t, task, "itself", "127.0.0.1", mdns.RcodeSuccess)
	return task
}

// TestOrigin checks from where each kind of upstream is asked.
func TestOrigin(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	const (
		tunnel     = "ip route add default via 10.64.0.1 table 7; ip rule add pref 7 lookup 7; "
		killSwitch = "nft 'add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out oifname eth0 drop'; "
		firewall   = "nft 'add table inet test; add chain inet test in { type filter hook prerouting priority 0; }; add rule inet test in iifname orc0 drop'"
		reset      = "nft 'add table inet test; delete table inet test'; ip rule del pref 7 || true; ip route flush table 7 || true; ip -6 route flush default; "
		ok, fails  = "NOERROR", "SERVFAIL"
	)
	j := new(journal)
	task := vpnNetwork(t, j)
	for i, test := range []struct {
		name           string
		dns, nodes     string // the service's servers, and the node's
		inTask, onNode string // scripts
		reach          bool
		want           []string
	}{
		{name: "plain", dns: publicServer, want: []string{"task asks world", ok}},
		{name: "through a tunnel", dns: publicServer, inTask: tunnel, want: []string{"tunnel asks vpn", ok}},
		{name: "inside a tunnel", dns: tunnelServer, want: []string{"tunnel asks vpn", ok}},
		{name: "the tunnel fails", dns: providerServer, inTask: tunnel, want: []string{"tunnel asks vpn", fails}},
		{name: "kill switch", dns: publicServer + " " + lanServer + " " + nodeServer + " 2001:db8::53", inTask: killSwitch, want: []string{fails}},
		{name: "no route", dns: lanServer, inTask: "ip route add unreachable default table 7; ip rule add pref 7 to " + lanServer + " lookup 7", want: []string{fails}},
		{name: "the task itself", dns: "127.0.0.1", want: []string{"host asks itself", ok}},
		{name: "on the node, behind its firewall", dns: nodeServer, onNode: firewall, want: []string{"host asks node", ok}},
		{name: "private, only for the node", dns: lanServer, onNode: firewall, want: []string{"host asks world", ok}},
		{name: "link-local, only for the node", dns: "169.254.7.53", onNode: firewall, want: []string{"host asks world", ok}},
		{name: "Tailscale, only for the node", dns: "100.100.7.53", onNode: firewall, want: []string{"host asks world", ok}},
		{name: "the task has no IPv6", dns: "2001:db8::53", want: []string{"host asks node", ok}},

		{name: "reach", dns: publicServer, reach: true, want: []string{"host asks world", "allows [192.0.2.1]", ok}},
		{name: "reach, IPv6", dns: "2001:db8::53", reach: true, inTask: "ip -6 route add default via fd00::1", want: []string{"host asks node", "allows [192.0.2.1]", ok}},
		{name: "reach, through a tunnel", dns: publicServer, reach: true, inTask: tunnel, want: []string{"tunnel asks vpn", "allows []", ok}},
		{name: "reach, the task itself", dns: "127.0.0.1", reach: true, want: []string{"host asks itself", "allows [192.0.2.1]", ok}},
		{name: "reach, the node's", nodes: publicServer, reach: true, inTask: tunnel, want: []string{"host asks world", "allows [192.0.2.1]", ok}},

		{name: "the node's", nodes: publicServer, want: []string{"host asks world", ok}},
		{name: "the node's, through a tunnel", nodes: publicServer, inTask: tunnel, want: []string{"tunnel asks vpn", ok}},
		{name: "the node's provider", nodes: providerServer, inTask: tunnel, want: []string{"tunnel asks vpn", "host asks world", ok}},
		{name: "the node's, loopback", nodes: "127.0.0.53", inTask: tunnel + killSwitch, want: []string{"host asks node", ok}},
		{name: "the node's, link-local", nodes: "169.254.7.53", inTask: tunnel, want: []string{"host asks world", ok}},
		{name: "the node's, Tailscale", nodes: "100.100.7.53", inTask: tunnel, want: []string{"host asks world", ok}},
	} {
		t.Run(test.name, func(t *testing.T) {
			shell(t, task, reset+test.inTask)
			shell(t, thisNode, reset+test.onNode)
			withPorts := func(list string) (servers []string) {
				for addr := range strings.FieldsSeq(list) {
					servers = append(servers, net.JoinHostPort(addr, "53"))
				}
				return servers
			}
			name, self, client := fmt.Sprintf("n%d.example.", i), netip.MustParseAddr(sidecarTask), api.NameClient{Upstreams: withPorts(test.dns)}
			if test.reach {
				client.Reach = &api.PlanReach{Names: []api.Target{{Host: "*.example"}}}
			}
			server := dns.New(dns.Config{
				Do: netdev.Do, Upstreams: servers(withPorts(test.nodes)...), Log: slog.New(slog.DiscardHandler),
				NoteLookup: func(_ api.SeenCall, addrs []netip.Addr) error { j.add(fmt.Sprint(name, "allows ", addrs)); return nil },
			})
			zone := blogZone()
			zone.Tasks, zone.Clients[self] = map[api.TaskID]netip.Addr{"vpn": self}, client
			server.Set(*zone)
			packets, streams, err := netdev.ListenDNS(task)
			if err != nil {
				t.Fatal(err)
			}
			serveAt(t, server, dns.Sockets{Packets: packets, Streams: streams, Task: "vpn", NetNS: task})
			got, err := ask(t, task, "127.0.0.11:53", name)
			if diff := cmp.Diff(test.want, append(j.take(name), got.Code)); diff != "" || err != nil {
				t.Errorf("(-want +got):\n%s%v", diff, err)
			}
		})
	}
}
