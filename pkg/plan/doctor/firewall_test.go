package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestFirewall(t *testing.T) {
	peers, pool := []string{"10.0.0.2", "10.0.0.3"}, []string{"10.128.0.0/10"}
	for _, tt := range []struct {
		name           string
		input, forward api.FirewallRule
		want           []Finding
	}{
		{"ufw", api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "INPUT"}, api.FirewallRule{Firewall: api.UFW, Family: "ip", Table: "filter", Chain: "FORWARD"}, []Finding{
			{Check: "firewall", Found: "ufw drops packets from 10.0.0.2 and 10.0.0.3 to 2377/tcp, 7946/tcp and 7946/udp: chain INPUT of the table ip filter",
				Do: "ufw allow 2377,7946/tcp && ufw allow 7946/udp"},
			{Check: "forwarding", Found: "ufw drops packets that tasks send to the outside: chain FORWARD of the table ip filter", Do: "ufw route allow in on orc+ from 10.128.0.0/10"},
		}},
		{"firewalld", api.FirewallRule{Firewall: api.Firewalld, Family: "inet", Table: "firewalld", Chain: "filter_IN_public", Rule: "reject with icmpx admin-prohibited"},
			api.FirewallRule{Firewall: api.Firewalld, Family: "inet", Table: "firewalld", Chain: "filter_FWD_public", Rule: "reject with icmpx admin-prohibited"}, []Finding{
				{Check: "firewall", Found: `firewalld drops packets from 10.0.0.2 and 10.0.0.3 to 2377/tcp, 7946/tcp and 7946/udp: "reject with icmpx admin-prohibited" in the chain filter_IN_public of the table inet firewalld`,
					Do: "firewall-cmd --permanent --zone=public --add-port=2377/tcp --add-port=7946/tcp --add-port=7946/udp && firewall-cmd --reload"},
				{Check: "forwarding", Found: `firewalld drops packets that tasks send to the outside: "reject with icmpx admin-prohibited" in the chain filter_FWD_public of the table inet firewalld`,
					Do: "firewall-cmd --permanent --zone=trusted --add-interface=orc+ && firewall-cmd --reload"},
			}},
		{"iptables", api.FirewallRule{Firewall: api.IPTables, Family: "ip", Table: "filter", Chain: "INPUT", Rule: "reject"}, api.FirewallRule{Firewall: api.IPTables, Family: "ip", Table: "filter", Chain: "FORWARD"}, []Finding{
			{Check: "firewall", Found: `iptables drops packets from 10.0.0.2 and 10.0.0.3 to 2377/tcp, 7946/tcp and 7946/udp: "reject" in the chain INPUT of the table ip filter`,
				Do: "iptables -t filter -I INPUT -p tcp -m multiport --dports 2377,7946 -j ACCEPT && iptables -t filter -I INPUT -p udp -m multiport --dports 7946 -j ACCEPT # " +
					"for the next boot, save the rules (netfilter-persistent save, or service iptables save)"},
			{Check: "forwarding", Found: "iptables drops packets that tasks send to the outside: chain FORWARD of the table ip filter",
				Do: "iptables -t filter -I FORWARD -i orc+ -s 10.128.0.0/10 -j ACCEPT && iptables -t filter -I FORWARD -o orc+ -d 10.128.0.0/10 -j ACCEPT # " +
					"for the next boot, save the rules (netfilter-persistent save, or service iptables save)"},
		}},
		{"nftables", api.FirewallRule{Firewall: api.NFTables, Family: "inet", Table: "filter", Chain: "input"}, api.FirewallRule{Firewall: api.NFTables, Family: "inet", Table: "filter", Chain: "forward"}, []Finding{
			{Check: "firewall", Found: "nftables drops packets from 10.0.0.2 and 10.0.0.3 to 2377/tcp, 7946/tcp and 7946/udp: chain input of the table inet filter",
				Do: "nft insert rule inet filter input tcp dport '{ 2377, 7946 }' accept && nft insert rule inet filter input udp dport '{ 7946 }' accept # for the next boot, add these rules to /etc/nftables.conf"},
			{Check: "forwarding", Found: "nftables drops packets that tasks send to the outside: chain forward of the table inet filter",
				Do: "nft insert rule inet filter forward iifname '\"orc*\"' ip saddr 10.128.0.0/10 accept && nft insert rule inet filter forward oifname '\"orc*\"' ip daddr 10.128.0.0/10 accept # for the next boot, add these rules to /etc/nftables.conf"},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			facts := healthy()
			facts.Blocked = []api.Blocked{
				{Protocol: "tcp", Port: 2377, From: peers, FirewallRule: tt.input},
				{Protocol: "tcp", Port: 7946, From: peers, FirewallRule: tt.input},
				{Protocol: "udp", Port: 7946, From: peers, FirewallRule: tt.input},
				{Protocol: "tcp", From: pool, FirewallRule: tt.forward},
			}
			got := faults(t, evaluate(facts))
			for i := range tt.want {
				tt.want[i].Node, tt.want[i].Level = "n1", Fail
			}
			tt.want[0].See, tt.want[1].See = seeDown, seeNoAnswer
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// A cluster of one node works behind a closed firewall.
func TestFirewallOfOnlyNode(t *testing.T) {
	facts := healthy()
	facts.Blocked = []api.Blocked{{Protocol: "tcp", Port: 2377, FirewallRule: api.FirewallRule{Firewall: api.UFW}}}
	want := []Finding{{
		Node: "n1", Level: Warn, Check: "firewall", See: seeDown,
		Found: "ufw drops packets from other machines to 2377/tcp, which a second node will need",
		Do:    "`orch node add` opens these ports for a new node. For a node that joins by hand: ufw allow 2377/tcp",
	}}
	if diff := cmp.Diff(want, faults(t, evaluate(facts))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
