package firewall

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/tests/need"
)

var (
	own     = netip.MustParseAddr("192.0.2.1")
	peer    = netip.MustParseAddr("192.0.2.2")
	outside = netip.AddrPortFrom(netip.MustParseAddr("198.51.100.7"), 443)
	inPool  = netip.MustParseAddr("10.128.0.0")
)

// machine runs commands and tests in a network namespace with the address own on eth0.
type machine struct {
	*testing.T
	name string
}

var machines int

func newMachine(t *testing.T) machine {
	t.Helper()
	need.Root(t)
	need.Program(t, "ip")
	need.Program(t, "nft")
	need.Program(t, "iptables")
	machines++
	m := machine{t, fmt.Sprintf("fwt-%d-%d", os.Getpid(), machines)}
	if out, err := exec.Command("ip", "netns", "add", m.name).CombinedOutput(); err != nil {
		t.Fatalf("new network namespace (tests need root): %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", m.name).Run() })
	m.run("ip -batch -", "link set lo up\nlink add eth0 type veth peer name far\nlink set eth0 up\nlink set far up\n"+
		"addr add 192.0.2.1/24 dev eth0\nroute add default via 192.0.2.2\n")
	m.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.eth0.rp_filter=1", "")
	return m
}

// in runs f in the namespace.
func (m machine) in(f func() error) {
	m.Helper()
	if err := netdev.Do("/run/netns/"+m.name, f); err != nil {
		m.Fatal(err)
	}
}

func (m machine) run(command, input string) string {
	m.Helper()
	var out []byte
	m.in(func() (err error) {
		words := strings.Fields(command)
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Stdin = strings.NewReader(input)
		if out, err = cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
		return nil
	})
	return string(out)
}

var (
	control = Packet{"tcp", peer, netip.AddrPortFrom(own, 2377), "eth0"}
	gossip  = Packet{"udp", peer, netip.AddrPortFrom(own, 7946), "eth0"}
	ssh     = Packet{"tcp", peer, netip.AddrPortFrom(own, 22), "eth0"}
	toWorld = Packet{"tcp", inPool, outside, ""}
)

// test returns which rule drops each of the packets above. It checks that nothing is left of the test.
func (m machine) test() []api.FirewallRule {
	m.Helper()
	before := m.run("nft list tables", "")
	got := make([]api.FirewallRule, 4)
	m.in(func() error {
		rules, err := Test(m.Context(), []Packet{control, gossip, ssh, toWorld})
		for i, r := range rules {
			if r != nil {
				got[i] = *r
			}
			if strings.HasPrefix(got[i].Rule, "reject with") { // versions of nft write the rest differently
				got[i].Rule = "reject"
			}
		}
		return err
	})
	if after := m.run("nft list tables", ""); after != before {
		m.Errorf("tables before the test:\n%safter:\n%s", before, after)
	}
	if links := m.run("ip -br link", ""); strings.Contains(links, "orctest") {
		m.Errorf("a device is left:\n%s", links)
	}
	return got
}

const (
	filterTable = `table inet filter {
		chain input {
			type filter hook input priority 0; policy drop
			iif lo accept
			ct state established,related accept
			tcp dport 22 accept
		}
		chain forward { type filter hook forward priority 0; policy drop; }
	}`
	// As in images of cloud providers.
	rejectAll = `*filter
-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p icmp -j ACCEPT
-A INPUT -i lo -j ACCEPT
-A INPUT -p tcp -m state --state NEW -m tcp --dport 22 -j ACCEPT
-A INPUT -j REJECT --reject-with icmp-host-prohibited
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
COMMIT
`
)

// The rules of ufw 0.36.2 and firewalld 1.3.3 are as these programs write them on Debian 12, with SSH
// allowed: `iptables-save` after `ufw enable`, and `nft list ruleset`. In the files *-open.*, the commands
// have run that pkg/plan/doctor advises.
func TestRules(t *testing.T) {
	for _, tt := range []struct {
		name, command, rules string
		input, forward       api.FirewallRule // drop a packet; zero: nothing does
	}{
		{"none", "true", "", api.FirewallRule{}, api.FirewallRule{}},
		{"ufw", "iptables-restore", read(t, "ufw.iptables"),
			api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "INPUT"},
			api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "FORWARD"}},
		{"ufw, opened", "iptables-restore", read(t, "ufw-open.iptables"), api.FirewallRule{}, api.FirewallRule{}},
		{"ufw with iptables-legacy", "iptables-legacy-restore", read(t, "ufw.iptables"),
			api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "INPUT"},
			api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "FORWARD"}},
		{"firewalld", "nft -f -", read(t, "firewalld.nft"),
			api.FirewallRule{Firewall: api.Firewalld, Family: "inet", Table: "firewalld", Chain: "filter_IN_public", Rule: "reject"},
			api.FirewallRule{Firewall: api.Firewalld, Family: "inet", Table: "firewalld", Chain: "filter_FWD_public", Rule: "reject"}},
		{"firewalld, opened", "nft -f -", read(t, "firewalld-open.nft"), api.FirewallRule{}, api.FirewallRule{}},
		{"iptables", "iptables-restore", rejectAll,
			api.FirewallRule{Firewall: api.IPTables, Family: "ip", Table: "filter", Chain: "INPUT", Rule: "reject"},
			api.FirewallRule{Firewall: api.IPTables, Family: "ip", Table: "filter", Chain: "FORWARD", Rule: "reject"}},
		{"iptables-legacy", "iptables-legacy-restore", rejectAll,
			api.FirewallRule{Firewall: api.IPTablesLegacy, Family: "ip", Table: "filter", Chain: "INPUT", Rule: "-j REJECT --reject-with icmp-host-prohibited"},
			api.FirewallRule{Firewall: api.IPTablesLegacy, Family: "ip", Table: "filter", Chain: "FORWARD", Rule: "-j REJECT --reject-with icmp-host-prohibited"}},
		{"iptables-legacy, another table", "iptables-legacy-restore", "*mangle\n-A FORWARD -p tcp -j DROP\nCOMMIT\n", api.FirewallRule{},
			api.FirewallRule{Firewall: api.IPTablesLegacy, Family: "ip", Table: "mangle", Chain: "FORWARD", Rule: "-p tcp -j DROP"}},
		{"nftables", "nft -f -", filterTable,
			api.FirewallRule{Firewall: api.NFTables, Family: "inet", Table: "filter", Chain: "input"},
			api.FirewallRule{Firewall: api.NFTables, Family: "inet", Table: "filter", Chain: "forward"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := exec.LookPath(strings.Fields(tt.command)[0]); err != nil {
				t.Skip(err) // distributions drop iptables-legacy
			}
			m := newMachine(t)
			m.run(tt.command, tt.rules)
			want := []api.FirewallRule{tt.input, tt.input, {}, tt.forward}
			if diff := cmp.Diff(want, m.test()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if slices.Contains([]string{"", api.UFW, api.Firewalld}, tt.input.Firewall) {
				return // these programs need a whole machine
			}
			m.open(tt.input, tt.forward)
			if diff := cmp.Diff(make([]api.FirewallRule, 4), m.test()); diff != "" {
				t.Errorf("after the commands of pkg/plan/doctor (-want +got):\n%s", diff)
			}
		})
	}
}

// open runs the commands that pkg/plan/doctor advises.
func (m machine) open(input, forward api.FirewallRule) {
	m.Helper()
	for _, f := range doctor.Firewall([]api.Blocked{
		{Protocol: "tcp", Port: control.To.Port(), FirewallRule: input}, {Protocol: "udp", Port: gossip.To.Port(), FirewallRule: input},
		{From: []string{"10.128.0.0/10"}, FirewallRule: forward},
	}) {
		command, _, _ := strings.Cut(f.Do, ";")
		m.run("sh -s", command)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
