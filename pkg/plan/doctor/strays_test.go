package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestStrays(t *testing.T) {
	for _, list := range [][]api.Stray{nil, {{Cluster: "c0", Node: "old", Containers: []string{"shop_db.1.x"}}}} {
		findings := Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: &api.NodeFacts{Strays: list}}}})
		findings = slices.DeleteFunc(findings, func(f Finding) bool { return f.Check != "stray containers" })
		if len(findings) != len(list) {
			t.Fatalf("%+v for %+v", findings, list)
		}
		for _, f := range findings {
			if f.Level != Warn || !strings.Contains(f.Found, "shop_db.1.x") || !strings.Contains(f.Do, "label=orch.node=old") {
				t.Errorf("%+v", f)
			}
		}
	}
}
