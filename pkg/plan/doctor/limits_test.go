package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLimits(t *testing.T) {
	pi := []api.LimitKind{api.LimitMemory, api.LimitSwap}
	for _, c := range []struct {
		unenforced []api.LimitKind
		tasks      []string
		want, do   string
	}{
		{nil, nil, "", ""},
		{pi, nil, "ok: the kernel cannot enforce these limits: memory, memswap_limit; no task here has one", ""},
		{pi, []string{"web.1"}, "warn: the kernel cannot enforce these limits: memory, memswap_limit; tasks that run without theirs: web.1", "cgroup_enable=memory"},
		{pi[1:], []string{"web.1"}, "warn: the kernel cannot enforce these limits: memswap_limit; tasks that run without theirs: web.1", "swapaccount=1"},
	} {
		facts := healthy()
		facts.Info.Unenforced, facts.Unlimited = c.unenforced, c.tasks
		findings := Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: facts}}})
		var got, do string
		if at := slices.IndexFunc(findings, func(f Finding) bool { return f.Check == "limits" }); at >= 0 {
			got, do = string(findings[at].Level)+": "+findings[at].Found, findings[at].Do
		}
		if got != c.want || !strings.Contains(do, c.do) {
			t.Errorf("got %q with the advice %q; want %q with %q", got, do, c.want, c.do)
		}
	}
}
