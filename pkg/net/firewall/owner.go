package firewall

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/orch-dev/orch/pkg/api"
)

// iptablesTables are the tables of iptables. Its base chains have names in capitals.
var iptablesTables = []string{"filter", "mangle", "nat", "raw", "security"}

// userChain is the Docker Engine's chain for the admin's rules.
const userChain = "DOCKER-USER"

// describe returns the rule that dropped a packet, and the firewall that manages the rule.
func describe(e event) *api.FirewallRule {
	family := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"}[e.family]
	r := &api.FirewallRule{Firewall: api.NFTables, Family: family, Table: e.table, Chain: e.chain}
	if e.rule != 0 {
		r.Rule = ruleText(r, e.rule)
	}
	if e.chain == userChain && family == "ip" {
		r.Number = ruleNumber(e)
	}
	switch {
	case e.table == "firewalld":
		r.Firewall = api.Firewalld
	case family == "ip" && slices.Contains(iptablesTables, e.table) && hasChain(e.table, "ufw-user-input"):
		r.Firewall = api.UFW
	case family == "ip" && slices.Contains(iptablesTables, e.table) && hasChain(e.table, "INPUT", "FORWARD", "PREROUTING"):
		r.Firewall = api.IPTables
	}
	return r
}

// ruleNumber returns the place of a rule in its chain, from 1; 0 if the rule has gone.
func ruleNumber(e event) int {
	rules, _ := new(nftables.Conn).GetRules(&nftables.Table{Name: e.table, Family: e.family}, &nftables.Chain{Name: e.chain})
	return 1 + slices.IndexFunc(rules, func(r *nftables.Rule) bool { return r.Handle == e.rule })
}

// hasChain reports whether an IPv4 table has one of these chains.
func hasChain(table string, names ...string) bool {
	chains, err := new(nftables.Conn).ListChainsOfTableFamily(nftables.TableFamilyIPv4)
	return err == nil && slices.ContainsFunc(chains, func(c *nftables.Chain) bool {
		return c.Table.Name == table && slices.Contains(names, c.Name)
	})
}

// counters are the numbers of packets in a rule's text, which say nothing about the rule.
var counters = regexp.MustCompile(`counter packets \d+ bytes \d+ `)

// ruleText returns a rule as the nft program prints it. Without this program, it returns the rule's
// number.
func ruleText(r *api.FirewallRule, handle uint64) string {
	mark := fmt.Sprintf(" # handle %d", handle)
	out, _ := exec.Command("nft", "-a", "list", "chain", r.Family, r.Table, r.Chain).Output()
	for line := range strings.Lines(string(out)) {
		if text, found := strings.CutSuffix(strings.TrimSpace(line), mark); found {
			return counters.ReplaceAllString(text, "")
		}
	}
	return fmt.Sprintf("rule %d", handle)
}

// describeSilent describes a drop that the kernel did not report. The rule is probably one of
// iptables-legacy, which is not part of nftables. If there is no such rule, no firewall dropped the
// packet, and the result is nil. counted is the rule, if its counter has shown it.
func describeSilent(forwarded bool, counted *api.FirewallRule) *api.FirewallRule {
	forwards, _ := os.ReadFile("/proc/sys/net/ipv4/ip_forward")
	if forwarded && strings.TrimSpace(string(forwards)) == "0" {
		return nil
	}
	tables, err := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	if err != nil || !slices.Contains(strings.Fields(string(tables)), "filter") {
		return counted
	}
	r := &api.FirewallRule{Firewall: api.IPTablesLegacy, Family: "ip", Table: "filter", Chain: "INPUT"}
	if forwarded {
		r.Chain = "FORWARD"
	}
	rules, err := exec.Command("iptables-legacy", "-S").Output()
	if err == nil && !bytes.Contains(rules, []byte("DROP")) && !bytes.Contains(rules, []byte("REJECT")) {
		return counted
	}
	if counted != nil {
		r = counted
	}
	if bytes.Contains(rules, []byte("-N ufw-user-input")) {
		r.Firewall = api.UFW
	}
	return r
}
