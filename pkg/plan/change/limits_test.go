package change_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestIgnoredLimitsAreWarnedOf(t *testing.T) {
	const (
		limited = "services: {web: {image: web, mem_limit: 64m, cpus: 1, deploy: {replicas: 2}}}"
		warning = "service shop_web: its limit \"memory\" has no effect on n2, because the kernel lacks that controller; `orch doctor` says what to do"
	)
	c := newCluster(t, 3, 1)
	for _, n := range c.snap().Nodes {
		if n.Hostname == "n2" {
			c.changeNode(n.ID, func(n *api.Node) { n.Info.Unenforced = []api.LimitKind{api.LimitMemory, api.LimitSwap} })
		}
	}
	check := func(what string, plan *api.Plan, want ...string) {
		t.Helper()
		got := slices.DeleteFunc(plan.Warnings, func(w string) bool { return !strings.Contains(w, "has no effect") })
		if !slices.Equal(got, want) {
			t.Errorf("%s: the warnings are %q, want %q", what, got, want)
		}
	}
	check("without limits", c.do(c.file("services: {web: {image: web}}")))
	check("on other nodes", c.do(c.file(strings.Replace(limited, "replicas: 2", "placement: {constraints: [node.hostname != n2]}", 1))))
	check("on any node", c.do(c.file(limited)), warning)
	check("without a change", c.do(c.file(limited)))
	check("the node is drained", c.do(availability("n2", api.AvailabilityDrain)))
	c.do(availability("n2", api.AvailabilityActive))
	check("another node is drained", c.do(availability("n1", api.AvailabilityDrain)), warning)
}
