package change_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestOptionZIsWarnedOfOnlyWithSELinux(t *testing.T) {
	c := newCluster(t, 3, 1)
	isWarned := func(keys string) bool {
		plan := c.do(c.file("services: {web: {image: web, " + keys + "}}"))
		return slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, "SELinux may refuse access to /srv/site on n2;") })
	}
	const mount = "volumes: ['/srv/site:/site:ro,z']"
	if isWarned(mount) {
		t.Error("a warning without SELinux")
	}
	for _, n := range c.snap().Nodes {
		c.changeNode(n.ID, func(n *api.Node) { n.Info.SELinux = n.Hostname == "n2" })
	}
	for keys, want := range map[string]bool{
		mount:                             true,
		"volumes: ['/srv/site:/site:ro']": false,
		mount + ", deploy: {placement: {constraints: [node.hostname != n2]}}": false,
	} {
		if got := isWarned(keys); got != want {
			t.Errorf("%s: warned %v, want %v", keys, got, want)
		}
	}
}
