package find

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestFind(t *testing.T) {
	nodes := []*api.Node{{ID: "abc1", Hostname: "n1"}, {ID: "abd2", Hostname: "n2"}, {ID: "n1x", Hostname: "n3"}, {ID: "x4", Hostname: "twin"}, {ID: "x5", Hostname: "twin"}}
	key := func(n *api.Node) (string, string) { return n.Hostname, string(n.ID) }
	for ref, want := range map[string]string{
		"n1": "abc1", "abd2": "abd2", "abc": "abc1", "ab": "error: 2 nodes have an ID that starts with", "zz": "error: no node is called", "": "error: no node is called", "twin": `error: 2 nodes are called "twin"`,
	} {
		n, err := one("node", ref, slices.Values(nodes), key)
		problem, isErr := strings.CutPrefix(want, "error: ")
		if isErr != (err != nil) || err != nil && !strings.Contains(err.Error(), problem) || err == nil && string(n.ID) != want {
			t.Errorf("%q: %v, %v; want %s", ref, n, err, want)
		}
	}
}
