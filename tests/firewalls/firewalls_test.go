package firewalls

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/firewall"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/ruleset"
)

// read returns the node's rules as orch sees them.
func (m *machine) read() (rules *ruleset.Ruleset, node ruleset.Node) {
	m.Helper()
	m.must(netdev.Do(m.node, func() (err error) {
		if node.Devices, err = firewall.Devices([]string{"up0", "docker0"}); err == nil {
			rules, err = firewall.Read(m.Context())
		}
		return err
	}))
	return rules, node
}

// warns checks the findings on a web site and a database.
func (m *machine) warns(want ...string) {
	m.Helper()
	rules, node := m.read()
	found := rules.Bypassed(node, []api.OpenPort{
		{Service: "web", Port: api.Port{Published: 443, Target: 443, Protocol: api.TCP}},
		{Service: "db", Port: api.Port{Published: 5432, Target: 5432, Protocol: api.TCP}},
	})
	var got []string
	for _, p := range found.Ports {
		got = append(got, fmt.Sprint(p.Service, p.Allow))
	}
	for _, b := range found.Bans {
		got = append(got, fmt.Sprint("ban", b.First))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		m.Errorf("%+v\n(-want +got):\n%s", found, diff)
	}
}

// startAfterOldRule puts the rule that version 0.4 has left in place. The daemon's start must remove it.
func (m *machine) startAfterOldRule() {
	m.Helper()
	m.shell(m.node, "iptables -I DOCKER-USER -s 10.128.0.0/10 -i orc+ -m comment --comment orch -j ACCEPT")
	m.must(m.call(lan))
	m.startDaemon()
}

func TestEngine(t *testing.T) {
	m := newMachine(t)
	m.shell(m.node, "iptables -P FORWARD DROP") // as the engine does where forwarding was off
	m.startEngine()
	m.startDaemon()
	m.must(m.engine.Init(t.Context(), netip.MustParseAddr("192.0.2.1")))
	m.expect("without rules", true)
	m.warns()
	m.admin("iptables -I DOCKER-USER -d 192.0.2.2 -j REJECT")
	m.startAfterOldRule()
	m.expect("after the daemon's restart", false)
	m.admin("iptables -I DOCKER-USER -i up0 ! -s 203.0.113.0/24 -j DROP")
	m.expect("with a rule against clients", false)
	m.warns("web[203.0.113.0/24]", "db[203.0.113.0/24]")
	m.startEngine()
	m.expect("after the engine's restart", false)
	m.admin("iptables-save | grep -v orch | iptables-restore")
	m.expect("after iptables-restore", false)
}

func TestUFW(t *testing.T) {
	m := newMachine(t)
	m.admin("ufw allow 22/tcp; ufw default reject routed; ufw --force enable")
	m.startEngine()
	m.startDaemon()
	m.expect("with the default rules", true)
	m.warns("db[]")
	m.admin("ufw allow from 203.0.113.0/24 to any port 5432; ufw limit 443/tcp; ufw insert 1 deny from 198.51.100.66; ufw route reject to 192.0.2.2")
	m.warns("db[203.0.113.0/24]", "ban[198.51.100.66/32]")
	m.startAfterOldRule()
	m.expect("with a rule for routed packets", false)

	// The rules of ufw-docker, in short.
	m.admin(`printf '%s\n' '*filter' ':ufw-user-forward - [0:0]' ':DOCKER-USER - [0:0]' '-A DOCKER-USER -j ufw-user-forward' \
		'-A DOCKER-USER -s 10.0.0.0/8 -j RETURN' '-A DOCKER-USER -d 10.0.0.0/8 -j DROP' '-A DOCKER-USER -j RETURN' COMMIT >>/etc/ufw/after.rules; ufw reload`)
	m.expect("with ufw-docker", false)
	m.admin("ufw route delete reject to 192.0.2.2")
	m.expect("with only ufw-docker", true)
}

const startFirewalld = "firewalld --nofork --nopid >/var/log/out 2>&1 & for try in $(seq 20); do ! firewall-cmd --state || exit 0; sleep 1; done; cat /var/log/out; exit 1"

func TestFirewalld(t *testing.T) {
	m := newMachine(t)
	m.admin(startFirewalld)
	m.startEngine()
	m.startDaemon()
	m.expect("with the default rules", true)
	m.warns("db[]")
	m.admin(`firewall-cmd --permanent --add-service=https
		firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=203.0.113.0/24 port port=5432 protocol=tcp accept'
		firewall-cmd --permanent --zone=drop --add-source=198.51.100.66
		firewall-cmd --permanent --direct --add-chain ipv4 filter DOCKER-USER
		firewall-cmd --permanent --direct --add-rule ipv4 filter DOCKER-USER 0 -d 192.0.2.2 -j REJECT; firewall-cmd --reload`)
	m.expect("with a direct rule", false)
	m.warns("db[203.0.113.0/24]", "ban[198.51.100.66/32]")
	m.startDaemon()
	m.expect("after the daemon's restart", false)
	m.admin("firewall-cmd --permanent --direct --remove-rules ipv4 filter DOCKER-USER; firewall-cmd --reload")
	m.expect("without the direct rule", true)
	m.admin(`firewall-cmd --permanent --new-policy lan
		firewall-cmd --permanent --policy lan --add-ingress-zone docker
		firewall-cmd --permanent --policy lan --add-egress-zone ANY
		firewall-cmd --permanent --policy lan --add-rich-rule 'rule family=ipv4 destination address=192.0.2.2 reject'; firewall-cmd --reload`)
	m.expect("with a policy", false)
}

// These cases need no DOCKER-USER, so they also run with the nftables backend of Engine 29.
func TestAnyBackend(t *testing.T) {
	for name, c := range map[string]struct{ start, reload, refuse string }{
		"ufw": {"ufw default reject routed; ufw --force enable", "ufw reload", "ufw route reject to 192.0.2.2"},
		"firewalld": {startFirewalld, "firewall-cmd --reload", `firewall-cmd --permanent --new-policy lan
			firewall-cmd --permanent --policy lan --add-ingress-zone docker
			firewall-cmd --permanent --policy lan --add-egress-zone ANY
			firewall-cmd --permanent --policy lan --add-rich-rule 'rule family=ipv4 destination address=192.0.2.2 reject'; firewall-cmd --reload`},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.admin(c.start)
			m.startEngine()
			m.startDaemon()
			m.expect("with the default rules", true)
			m.admin(c.reload)
			m.expect("after a reload", true)
			m.admin(c.refuse)
			m.expect("with the admin's rule", false)
		})
	}
}
