package setup

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// firewall is a machine's own firewall. VXLAN and published ports need no rule: orch's eBPF programs take these
// packets before the firewall sees them.
type firewall struct {
	// Program is ufw, firewalld or iptables, if one of these filters incoming packets.
	Program string
	// Chains are the other input chains of nftables that drop packets, as "FAMILY TABLE CHAIN".
	Chains []string
	// Open lists the addresses that have orch's rules already.
	Open []netip.Addr
}

// Plain iptables and nftables have no command that stores a rule. A unit of systemd adds the rules from rulesFile
// at each boot, and whenever the firewall's own unit loads its rules.
const (
	rulesFile = "/etc/orch/firewall.sh"
	rulesUnit = `[Unit]
Description=Firewall rules for the other nodes of orch
After=nftables.service netfilter-persistent.service iptables.service
Before=orch.service
PartOf=nftables.service netfilter-persistent.service iptables.service
ReloadPropagatedFrom=nftables.service netfilter-persistent.service iptables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh ` + rulesFile + `
ExecReload=/bin/sh ` + rulesFile + `

[Install]
WantedBy=multi-user.target nftables.service netfilter-persistent.service iptables.service
`
)

// lookAtFirewall is a part of lookScript. The tables of iptables and firewalld show in nftables too.
const lookAtFirewall = `if ufw status | grep -q '^Status: active'; then
	echo firewall ufw
	ufw show added | sed 's/^/rule /'
elif firewall-cmd -q --state; then
	echo firewall firewalld
	firewall-cmd --list-all-zones | sed 's/^/rule /'
elif iptables -S INPUT | grep -qE 'DROP|REJECT'; then
	echo firewall iptables
fi
nft list ruleset | awk '
	$1 == "table" { table = $2 " " $3; skip = $2 != "ip" && $2 != "inet" || $3 == "firewalld" || $3 == "orch" }
	$1 == "chain" { chain = $2; input = 0 }
	/type filter hook input/ { input = !skip && table " " chain != "ip filter INPUT" }
	input && /drop|reject/ { print "chain", table, chain; input = 0 }'
sed 's/^/rule /' ` + rulesFile

// openRule matches the last rule that allow adds for an address.
var openRule = regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+)[" ].*794[67][:-]7948`)

func (w *firewall) read(key, value string) {
	switch key {
	case "firewall":
		w.Program = value
	case "chain":
		w.Chains = append(w.Chains, value)
	case "rule":
		if m := openRule.FindStringSubmatch(value); m != nil {
			if addr, err := netip.ParseAddr(m[1]); err == nil {
				w.Open = append(w.Open, addr)
			}
		}
	}
}

// String names the active firewalls. It returns "" if there is none.
func (w *firewall) String() string {
	if len(w.Chains) > 0 {
		return strings.TrimPrefix(w.Program+" and nftables", " and ")
	}
	return w.Program
}

// allow returns a script that opens orch's ports for peers, now and after a reboot. device has the node's address.
func (w *firewall) allow(peers []netip.Addr, device string, own api.NodePorts) string {
	var commands, rich, stored []string
	for _, peer := range peers {
		for _, p := range nodePorts(own) {
			ports := strings.Replace(p.ports, "-", ":", 1)
			switch w.Program {
			case "ufw": // before any rule that denies
				commands = append(commands, fmt.Sprintf("ufw prepend allow from %s to any port %s proto %s comment orch", peer, ports, p.protocol))
			case "firewalld":
				rich = append(rich, fmt.Sprintf("--add-rich-rule='rule family=ipv4 source address=%s port port=%s protocol=%s accept'", peer, p.ports, p.protocol))
			case "iptables":
				rule := fmt.Sprintf("INPUT -s %s -p %s --dport %s -j ACCEPT", peer, p.protocol, ports)
				stored = append(stored, fmt.Sprintf("iptables -w -C %s 2>/dev/null || iptables -w -I %[1]s", rule))
			}
			for _, chain := range w.Chains {
				rule := shell.Quote(fmt.Sprintf("ip saddr %s %s dport %s accept", peer, p.protocol, p.ports))
				stored = append(stored, fmt.Sprintf("nft list chain %s | grep -qF %s || nft insert rule %[1]s %[2]s", shell.Quote(chain), rule))
			}
		}
	}
	if len(rich) > 0 { // all at once, as firewall-cmd is slow; without --reload, which would drop other programs' rules
		add := `firewall-cmd --zone="$zone" ` + strings.Join(rich, " \\\n")
		commands = append(commands, "zone=$(firewall-cmd --get-zone-of-interface="+shell.Quote(device)+") || zone=$(firewall-cmd --get-default-zone)",
			add+" --permanent", add)
	}
	if len(stored) > 0 {
		commands = append(commands, stored...) // a rule that fails is not stored
		commands = append(commands, "mkdir -p /etc/orch",
			"cat >/etc/systemd/system/orch-firewall.service <<'END'\n"+rulesUnit+"END",
			"cat >>"+rulesFile+" <<'END'\n"+strings.Join(stored, "\n")+"\nEND",
			"systemctl enable --now orch-firewall")
	}
	return strings.Join(commands, "\n")
}

type portRange struct{ protocol, ports string }

// nodePorts returns the ports of the API, gossip and WireGuard.
func nodePorts(own api.NodePorts) []portRange {
	list := []portRange{{"tcp", fmt.Sprint(own.API)}, {"tcp", fmt.Sprint(own.Gossip)}}
	for _, ports := range udpPorts(own) {
		list = append(list, portRange{"udp", ports})
	}
	return list
}

// udpPorts returns the ports of gossip and WireGuard, which by default form one range.
func udpPorts(own api.NodePorts) []string {
	if own.Gossip == api.GossipPort {
		return []string{fmt.Sprint(api.GossipPort, "-", api.TunnelPort+1)}
	}
	return []string{fmt.Sprint(own.Gossip), fmt.Sprint(api.TunnelPort, "-", api.TunnelPort+1)}
}
