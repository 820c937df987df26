package doctor

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// maxRules limits the rules in one finding.
const maxRules = 4

func bypassed(f *node) []Finding {
	if f.Bypassed == nil {
		return nil
	}
	found := Bypassed(f.Bypassed)
	switch {
	case len(found) > 0:
		return found
	case f.Bypassed.Error != "":
		return []Finding{ok("not all rules of the firewall were read: %s", overview.OneLine(f.Bypassed.Error))}
	}
	return []Finding{ok("no rule of this node's firewall seems to guard a port that is open")}
}

// Bypassed returns a warning for each group of rules that seem to guard published ports, with orch's rule that would.
func Bypassed(b *api.Bypassed) (out []Finding) {
	for rest := slices.Clone(b.Ports); len(rest) > 0; {
		first := rest[0]
		var numbers []string
		rest = slices.DeleteFunc(rest, func(p api.BypassedPort) bool {
			same := p.Service == first.Service && slices.Equal(p.Rules, first.Rules) && slices.Equal(p.Allow, first.Allow)
			if same {
				numbers = append(numbers, fmt.Sprintf("%d/%s", p.Port.Published, p.Port.Protocol))
			}
			return same
		})
		out = append(out, bad(Warn, first.Advice(), "%s is open to all at %s, because the firewall does not see published ports: %s",
			first.Service, enumerate(numbers), quoteRules(first.Rules)))
	}
	for _, ban := range b.Bans {
		by := "the firewall"
		if ban.Tool != "" {
			by = ban.Tool
		}
		out = append(out, bad(Warn, banAdvice(ban), "%s bans %s in vain, such as %s, because the firewall does not see published ports: `%s`",
			by, overview.Counted(ban.Count, "range"), api.ShowClients(ban.First[0]), ban.Rule))
	}
	return out
}

func quoteRules(rules []string) string {
	var quoted []string
	for _, rule := range rules[:min(len(rules), maxRules)] {
		quoted = append(quoted, "`"+rule+"`")
	}
	if more := len(rules) - maxRules; more > 0 {
		quoted = append(quoted, fmt.Sprint(more, " more"))
	}
	return enumerate(quoted)
}

func banAdvice(ban api.BypassedBan) string {
	switch {
	case ban.Tool == api.CrowdSec:
		return "give CrowdSec's bans to orch too: see " + manual.BansWithCrowdSec.String()
	case ban.Tool == api.Fail2ban:
		return "add orch's action to the jail: see " + manual.BansWithFail2ban.String()
	case ban.Count > len(ban.First):
		return "write the ranges into a file, and run `orch net block - < FILE`"
	}
	ranges := make([]string, len(ban.First))
	for i, r := range ban.First {
		ranges[i] = api.ShowClients(r)
	}
	return "`orch net block " + shell.Words(ranges) + "`"
}
