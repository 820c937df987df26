package firewall

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// legacyDrops has the number of packets of each rule of iptables-legacy that drops or rejects.
type legacyDrops map[api.FirewallRule]uint64

var (
	// countedRule matches a rule of `iptables-save -c`, and captures its packets, its chain and the rest.
	countedRule = regexp.MustCompile(`^\[(\d+):\d+\] -A (\S+) (.*)`)
	refusal     = regexp.MustCompile(`(^| )-j (DROP|REJECT)( |$)`)
)

// readLegacyDrops returns nothing if the node has no table of iptables-legacy, or lacks its program.
func readLegacyDrops() legacyDrops {
	if tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names"); len(tables) == 0 {
		return nil
	}
	out, _ := exec.Command("iptables-legacy-save", "-c").Output()
	drops, table, userRules := make(legacyDrops), "", 0
	for line := range strings.Lines(string(out)) {
		if name, begins := strings.CutPrefix(line, "*"); begins {
			table = strings.TrimSpace(name)
		}
		found := countedRule.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		r := api.FirewallRule{Firewall: api.IPTablesLegacy, Family: "ip", Table: table, Chain: found[2], Rule: found[3]}
		if r.Chain == userChain {
			userRules++
			r.Number = userRules
		}
		if refusal.MatchString(r.Rule) {
			packets, _ := strconv.ParseUint(found[1], 10, 64) // the pattern allows only digits
			drops[r] += packets
		}
	}
	return drops
}

// countedEach returns the only rule that has counted exactly one packet between each two readings, or nil. A rule that
// drops other packets at the same time is not found.
func countedEach(readings []legacyDrops) *api.FirewallRule {
	var rules []api.FirewallRule
	for r := range readings[0] {
		rules = append(rules, r)
	}
	for i, next := range readings[1:] {
		rules = slices.DeleteFunc(rules, func(r api.FirewallRule) bool { return next[r] != readings[i][r]+1 })
	}
	if len(rules) != 1 {
		return nil
	}
	return &rules[0]
}
