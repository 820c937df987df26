package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/pkg/plan/ruleset"
)

var (
	database = api.OpenPort{Service: "db", Port: api.Port{Published: 15432, Target: 5432, Protocol: api.TCP}}
	website  = api.OpenPort{Service: "web", Port: api.Port{Published: 443, Target: 80, Protocol: api.TCP}}
)

func (m machine) bypassed(blocked []netip.Prefix, ports ...api.OpenPort) (found *api.Bypassed) {
	m.Helper()
	m.in(func() error {
		devices, err := Devices([]string{"eth0", "vpn0"})
		if err != nil {
			return err
		}
		rules, err := Read(m.Context())
		found = rules.Bypassed(ruleset.Node{Devices: devices, Blocked: blocked, Inside: []netip.Prefix{netip.PrefixFrom(inPool, 10)}}, ports)
		return err
	})
	return found
}

// summary has a line for each finding, with its first rule.
func summary(found *api.Bypassed) (lines []string) {
	for _, p := range found.Ports {
		lines = append(lines, fmt.Sprint(p.Service, " ", p.Allow, " ", p.Rules[0]))
	}
	for _, b := range found.Bans {
		lines = append(lines, fmt.Sprint("ban ", b.Tool, b.First, " ", b.Rule))
	}
	return lines
}

const (
	engine    = "iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER\n"
	ufw       = "iptables-restore < testdata/ufw.iptables\n"
	firewalld = "nft -f testdata/firewalld.nft\n"
	// ufwDocker has the shape of the rules that the script ufw-docker adds.
	ufwDocker = ufw + engine + `iptables -N ufw-docker-logging-deny; iptables -A ufw-docker-logging-deny -j DROP
		iptables -A DOCKER-USER -j ufw-user-forward; iptables -A DOCKER-USER -s 10.0.0.0/8 -j RETURN
		iptables -A DOCKER-USER -p tcp --syn -d 172.16.0.0/12 -j ufw-docker-logging-deny; iptables -A DOCKER-USER -j RETURN
		iptables -A ufw-user-forward -p tcp --dport 443 -j ACCEPT
		`
	fail2ban = "iptables -N f2b-x; iptables -A f2b-x -s 203.0.113.9 -j REJECT; iptables -A f2b-x -j RETURN\n"
)

// bypassCases have a script that makes rules, and the beginning of each line of the summary.
var bypassCases = map[string]struct {
	script string
	want   []string
}{
	"no firewall":       {engine, nil},
	"default ufw":       {ufw + engine, []string{"db [] iptables -P INPUT DROP"}},
	"default firewalld": {firewalld, []string{"db [] nft rule inet firewalld filter_IN_public reject"}},
	"default nftables":  {"nft '" + filterTable + "'", []string{"db [] nft chain inet filter input { policy drop }"}},
	"ufw allow":         {ufw + "iptables -A ufw-user-input -p tcp -m multiport --dports 15000:16000,443 -j ACCEPT", nil},
	"ufw allow from": {ufw + "iptables -A ufw-user-input -p tcp --dport 15432 -s 198.51.100.0/24 -j ACCEPT; iptables -A ufw-user-input -s 203.0.113.5 -j ACCEPT",
		[]string{"db [198.51.100.0/24 203.0.113.5/32] iptables -A ufw-user-input -s 198.51.100.0/24"}},
	"ufw allow in on": {ufw + "iptables -A ufw-user-input -i vpn0 -p tcp -m multiport --dports 15432,443 -j ACCEPT",
		[]string{"db [10.8.0.0/24] iptables -A ufw-user-input -i vpn0", "web [10.8.0.0/24] "}},
	"ufw deny from": {ufw + "iptables -A ufw-user-input -s 203.0.113.9 -j DROP; iptables -A ufw-user-input -p tcp --dport 15432 -j ACCEPT",
		[]string{"ban [203.0.113.9/32] iptables -A ufw-user-input -s 203.0.113.9/32 -j DROP"}},
	"ufw-docker": {ufwDocker, []string{"db [10.0.0.0/8] iptables -A DOCKER-USER -s 10.0.0.0/8 -j RETURN"}},
	"the container's port": {engine + "iptables -A DOCKER-USER -i eth0 -p tcp --dport 5432 ! -s 198.51.100.0/24 -j DROP",
		[]string{"db [10.8.0.0/24 198.51.100.0/24] iptables -A DOCKER-USER ! -s 198.51.100.0/24 -i eth0"}},
	"exceptions by the container's port": {engine + "iptables -A DOCKER-USER -p tcp --dport 5432 -s 198.51.100.0/24 -j RETURN\n" +
		"iptables -A DOCKER-USER -p tcp --dport 443 -j RETURN; iptables -A DOCKER-USER -j DROP", []string{"db [198.51.100.0/24] "}},
	"the original port": {engine + "iptables -A DOCKER-USER -m iprange --src-range 198.51.100.2-198.51.100.4 -j RETURN\n" +
		"iptables -A DOCKER-USER -p tcp -m conntrack --ctorigdstport 443 --ctdir ORIGINAL -m comment --comment '-j ACCEPT' -j DROP",
		[]string{"web [198.51.100.2/31 198.51.100.4/32] "}},
	"iptables-legacy": {strings.ReplaceAll(engine+"iptables -A DOCKER-USER -p tcp --dport 15432 ! -s 198.51.100.7 -j DROP", "iptables", "iptables-legacy"),
		[]string{"db [198.51.100.7/32] "}},
	"IPv6": {"iptables -A INPUT -p tcp --dport 15432 -j DROP; ip6tables -A INPUT -p tcp --dport 15432 ! -s 2001:db8:7::/48 -j DROP",
		[]string{"db [2001:db8:7::/48] "}},
	"IPv6 turned off": {"ip6tables -P INPUT DROP", nil},
	"mangle":          {"iptables -t mangle -A PREROUTING -p tcp --dport 15432 -j DROP", []string{"db [] iptables -t mangle -A PREROUTING"}},
	"rules for tasks": {engine + "for to in 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16; do iptables -A DOCKER-USER -d $to -j REJECT; done\n" +
		"iptables -A DOCKER-USER -i orc+ -j DROP; iptables -A DOCKER-USER -s 10.128.0.7 -j DROP", nil},
	"forged sources": {"for from in 127.0.0.0/8 192.168.0.0/16 224.0.0.0/4 240.0.0.0/5 100.64.0.0/10; do iptables -A INPUT -s $from -j DROP; done", nil},
	"a rich rule": {firewalld + "nft add rule inet firewalld filter_IN_public_allow ip saddr 198.51.100.0/24 tcp dport 15432 ct state new,untracked accept",
		[]string{"db [198.51.100.0/24] nft rule inet firewalld filter_IN_public_allow ip saddr 198.51.100.0/24 tcp dport 15432"}},
	"a zone's source": {firewalld + `nft 'add chain inet firewalld inner; add rule inet firewalld inner tcp dport 15432 accept; add rule inet firewalld inner reject
		insert rule inet firewalld filter_INPUT_ZONES ip saddr 198.51.100.0/24 goto inner'`, []string{"db [198.51.100.0/24] "}},
	"sets and maps": {`nft 'table inet f { set office { type ipv4_addr; flags interval; elements = { 198.51.100.0/25, 203.0.113.5 }; }
		chain db { ip saddr @office accept; }
		chain in { type filter hook input priority 0; policy drop; ct state vmap { established : accept, invalid : drop }; tcp dport vmap { 443 : accept, 15432 : jump db }; }; }'`,
		[]string{"db [198.51.100.0/25 203.0.113.5/32] nft rule inet f db ip saddr @office accept"}},
	"CrowdSec in nftables": {`nft 'table ip crowdsec { set crowdsec-blacklists { type ipv4_addr; flags timeout; elements = { 203.0.113.9 timeout 1h }; }
		chain crowdsec-chain { type filter hook input priority -10; ip saddr @crowdsec-blacklists counter drop; }; }'`,
		[]string{"ban CrowdSec[203.0.113.9/32] nft rule ip crowdsec crowdsec-chain ip saddr @crowdsec-blacklists"}},
	"CrowdSec in iptables": {engine + "for chain in INPUT DOCKER-USER; do iptables -I $chain -m set --match-set crowdsec-blacklists src -j DROP; done",
		[]string{"ban CrowdSec[203.0.113.8/30] iptables -A INPUT -m set --match-set crowdsec-blacklists src -j DROP"}},
	"fail2ban for ssh": {fail2ban + "iptables -I INPUT -p tcp -m multiport --dports 22 -j f2b-x", nil},
	"fail2ban for the web": {ufw + fail2ban + "iptables -I INPUT -p tcp -m multiport --dports 443 -j f2b-x; iptables -A ufw-user-input -p tcp --dport 15432 -j ACCEPT",
		[]string{"ban fail2ban[203.0.113.9/32] iptables -A f2b-x -s 203.0.113.9/32"}},
}

func TestBypassed(t *testing.T) {
	for name, c := range bypassCases {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			t.Parallel()
			if _, err := exec.LookPath("iptables-legacy"); err != nil && name == "iptables-legacy" {
				t.Skip(err) // distributions drop it
			}
			if strings.Contains(c.script, "--match-set") {
				m.in(addCrowdSecSet)
			}
			m.run("sh -e", "ip link add vpn0 up type bridge; ip addr add 10.8.0.1/24 dev vpn0; ip addr add 2001:db8::1/64 dev eth0 nodad\n"+c.script)
			found := m.bypassed(nil, database, website)
			got := summary(found)
			if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
				t.Fatalf("got\n%s\nwant lines that begin with\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
			if left := summary(m.followAdvice(found)); left != nil {
				t.Errorf("after the advice: %q", left)
			}
		})
	}
}

// Only the published ports 80 and 443 are public by intent. Adminer on 8081:8080 is not.
func TestDefaultClosesOtherWebPorts(t *testing.T) {
	m := newMachine(t)
	m.run("sh -e", "ip link add vpn0 up type bridge\n"+ufw+engine)
	var ports []api.OpenPort
	for _, pair := range [][2]uint16{{80, 8080}, {443, 8443}, {8081, 8080}, {8082, 80}, {8000, 3000}, {8443, 443}} {
		ports = append(ports, api.OpenPort{Service: "web", Port: api.Port{Published: pair[0], Target: pair[1], Protocol: api.TCP}})
	}
	var got []uint16
	for _, p := range m.bypassed(nil, ports...).Ports {
		got = append(got, p.Port.Published)
	}
	if diff := cmp.Diff([]uint16{8081, 8082, 8000, 8443}, got); diff != "" {
		t.Errorf("bypassed ports (-want +got):\n%s", diff)
	}
}

// orch migrate writes an allow for all rules but the default of INPUT, which Swarm's ports pass too.
func TestClosedByDefault(t *testing.T) {
	for name, want := range map[string]bool{
		"default ufw": true, "default firewalld": true, "default nftables": true,
		"ufw allow from": false, "ufw-docker": false, "the container's port": false, "mangle": false,
	} {
		m := newMachine(t)
		m.run("sh -e", "ip link add vpn0 up type bridge\n"+bypassCases[name].script)
		if got := m.bypassed(nil, database).Ports[0].ByDefault; got != want {
			t.Errorf("%s: ByDefault is %v", name, got)
		}
	}
}

func addCrowdSecSet() error {
	if err := netlink.IpsetCreate("crowdsec-blacklists", "hash:net", netlink.IpsetCreateOptions{}); err != nil {
		return err
	}
	return netlink.IpsetAdd("crowdsec-blacklists", &netlink.IPSetEntry{IP: net.IP{203, 0, 113, 8}, CIDR: 30})
}

var advisedPort = regexp.MustCompile("write the port as `(.*?)`")

// followAdvice loads the advised ports as a compose file, and blocks the banned clients.
func (m machine) followAdvice(found *api.Bypassed) *api.Bypassed {
	m.Helper()
	state := &api.Snapshot{Services: map[api.ServiceID]*api.Service{}}
	var frontends []api.Frontend
	for _, open := range []api.OpenPort{database, website} {
		svc := &api.Service{ID: api.ServiceID(open.Service), Spec: api.ServiceSpec{Name: open.Service}, Ports: []api.Port{open.Port}}
		state.Services[svc.ID] = svc
		frontends = append(frontends, api.Frontend{Service: open.Service, FrontendKey: api.FrontendKey{Port: open.Port.Published}})
	}
	for _, p := range found.Ports {
		advice := doctor.Bypassed(&api.Bypassed{Ports: []api.BypassedPort{p}})[0].Do
		file := "services: {s: {image: i, ports: [" + advisedPort.FindStringSubmatch(advice)[1] + "]}}"
		project, err := compose.Load(m.Context(), "s", []compose.Source{{Name: "compose.yaml", Content: []byte(file)}}, compose.Options{WorkingDir: "/srv"})
		if err != nil {
			m.Fatal(err)
		}
		want := p.Port
		if want.Allow = api.SourcesOf(p.Allow); p.Allow == nil {
			want.Allow = "127.0.0.1"
		}
		if ports := project.Services[0].Ports; !slices.Equal(ports, []api.Port{want}) {
			m.Errorf("%s means %+v, want %+v", advice, ports, want)
		}
		state.Services[api.ServiceID(p.Service)].Ports = project.Services[0].Ports
	}
	var blocked []netip.Prefix
	for _, b := range found.Bans {
		blocked = append(blocked, b.First...)
	}
	return m.bypassed(blocked, state.OpenPorts(frontends)...)
}

// The advised list has the clients that the kernel lets pass.
func TestAllowAgreesWithTheKernel(t *testing.T) {
	for _, name := range []string{"default ufw", "ufw allow from", "a rich rule", "a zone's source", "sets and maps"} {
		m := newMachine(t)
		m.run("sh -e", bypassCases[name].script)
		allow := m.bypassed(nil, database).Ports[0].Allow
		var packets []Packet
		for _, from := range []string{"198.51.100.7", "198.51.100.200", "203.0.113.5", "203.0.113.6"} {
			packets = append(packets, Packet{"tcp", netip.MustParseAddr(from), netip.AddrPortFrom(own, database.Port.Published), "eth0"})
		}
		m.in(func() error {
			drops, err := Test(m.Context(), packets)
			for i, drop := range drops {
				if listed := slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Contains(packets[i].From) }); listed != (drop == nil) {
					t.Errorf("%s: the list is %v, but the kernel's verdict on %s is %+v", name, allow, packets[i].From, drop)
				}
			}
			return err
		})
	}
}

// Both commands of the advice end the failure, and the admin's earlier rule stays in force.
func TestAdviceOnAnAdminsRule(t *testing.T) {
	toLAN := Packet{"tcp", inPool, netip.AddrPortFrom(peer, 443), ""}
	for verdict, want := range map[string][]int{"RETURN": {1, 0}, "DROP": {1, 2}} {
		m := newMachine(t)
		m.run("sh -e", engine+"iptables -A FORWARD -i orc+ -j ACCEPT; iptables -A DOCKER-USER -d 192.0.2.0/24 -j DROP; iptables -A DOCKER-USER -j DROP")
		examine := func() (numbers []int, findings []doctor.Finding) {
			m.in(func() error {
				drops, err := Test(m.Context(), []Packet{toLAN, toWorld})
				numbers = make([]int, len(drops))
				for i, drop := range drops {
					if findings = nil; drop != nil {
						numbers[i], findings = drop.Number, doctor.Firewall([]api.Blocked{{FirewallRule: *drop}})
					}
				}
				return err
			})
			return numbers, findings
		}
		_, findings := examine()
		m.run("sh -e", strings.Replace(findings[0].Do, "RETURN", verdict, 1))
		numbers, findings := examine()
		if diff := cmp.Diff(want, numbers); diff != "" || findings != nil {
			t.Errorf("%s: findings %v; numbers of the dropping rules (-want +got):\n%s", verdict, findings, diff)
		}
	}
}
