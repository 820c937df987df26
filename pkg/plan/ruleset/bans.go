package ruleset

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// maxFirst is the number of a ban's ranges that a command can name.
const maxFirst = 10

// tool returns the program that keeps a ban, by the names that it gives to its tables, chains and sets.
func (b *ban) tool() string {
	names := b.table.name + " " + b.chain.name
	for _, c := range b.rule.conditions {
		names += " " + c.set
	}
	switch names = strings.ToLower(names); {
	case strings.Contains(names, "crowdsec"):
		return api.CrowdSec
	case strings.Contains(names, "f2b-") || strings.Contains(names, "fail2ban"):
		return api.Fail2ban
	}
	return ""
}

// banList has each ban once.
type banList struct {
	list []ban
	seen map[*rule]bool
}

func (l *banList) add(b ban) {
	if !l.seen[b.rule] {
		l.list, l.seen[b.rule] = append(l.list, b), true
	}
}

// unblocked returns the bans whose clients the cluster does not block: one for each tool, and for each other chain.
func (l *banList) unblocked(node Node) (found []api.BypassedBan) {
	var keys []string
	groups := make(map[string][]ban)
	for _, b := range l.list {
		key := cmp.Or(b.tool(), b.table.name+" "+b.chain.name)
		keys, groups[key] = append(keys, key), append(groups[key], b)
	}
	blocked, inside := addressesOf(node.Blocked...), addressesOf(node.Inside...)
	for _, key := range withoutRepeats(keys) {
		result := api.BypassedBan{Tool: groups[key][0].tool()}
		seen := make(map[netip.Prefix]bool)
		for _, b := range groups[key] {
			for _, p := range b.clients.prefixes() {
				if seen[p] || !isClient(p) || addressesOf(p).overlaps(inside) {
					continue
				}
				seen[p] = true
				if len(addressesOf(p).without(blocked)) > 0 {
					result.Rule, result.First = cmp.Or(result.Rule, b.rule.text), append(result.First, p)
				}
			}
		}
		result.Count = len(result.First)
		result.First = result.First[:min(result.Count, maxFirst)]
		// The newest bans of a tool may still be on their way to the cluster.
		if result.Count > 0 && (result.Tool == "" || 2*result.Count > len(seen)) {
			found = append(found, result)
		}
	}
	return found
}

// reserved are ranges that firewalls refuse as forged, and that no client has. VPNs use the third.
var reserved = addressesOf(netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("240.0.0.0/4"), netip.MustParsePrefix("100.64.0.0/10"))

// isClient reports whether a refused range is a ban, and not a part of the usual rules against forged sources.
func isClient(p netip.Prefix) bool {
	const subnet = 24 // bits
	widePrivate := p.Addr().IsPrivate() && p.Bits() < subnet
	return p.Addr().IsGlobalUnicast() && !widePrivate && !addressesOf(p).overlaps(reserved)
}
