package doctor

import (
	"fmt"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// equalNames reports the living nodes that share a name. Like a constraint, it ignores the case.
func equalNames(answers *api.Answers[api.NodeFacts], alive map[api.NodeID]bool) (findings []Finding) {
	named := map[string][]string{}
	for _, a := range answers.Nodes {
		if name := strings.ToLower(a.Hostname); alive[a.Node] {
			named[name] = append(named[name], fmt.Sprintf("%s at %s", a.Node, a.Addr))
		}
	}
	const do = "if you do not know one of them, run `orch join-token --rotate worker` and `orch node rm --force ID`; otherwise rename one"
	for _, name := range api.SortedKeys(named) {
		if nodes := named[name]; len(nodes) > 1 {
			findings = append(findings, bad(Warn, do, "%d nodes have the name %s: %s. Each satisfies node.hostname==%[2]s", len(nodes), name, enumerate(nodes)))
		}
	}
	return findings
}

// namesakes returns the nodes whose name another node has too, as a lost machine and its replacement.
func namesakes(answers *api.Answers[api.NodeFacts]) map[api.NodeID]bool {
	count := map[string]int{}
	for _, a := range answers.Nodes {
		count[a.Hostname]++
	}
	shared := map[api.NodeID]bool{}
	for _, a := range answers.Nodes {
		shared[a.Node] = count[a.Hostname] > 1
	}
	return shared
}
