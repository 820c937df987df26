package nodecmd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/pkg/api"
)

// An entry matches if each key matches one of its values. Each label name is a key of its own.
func TestFilter(t *testing.T) {
	nodes := func() []api.NodeEntry {
		return []api.NodeEntry{
			{Node: api.Node{ID: "a1", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Labels: map[string]string{"rack": "r1", "ssd": ""}}},
			{Node: api.Node{ID: "b2", Hostname: "n2", Role: api.RoleWorker, State: api.NodeReady, Labels: map[string]string{"rack": "r2"}}},
			{Node: api.Node{ID: "b3", Hostname: "m3", Role: api.RoleWorker, State: api.NodeDown, Info: api.NodeInfo{EngineLabels: map[string]string{"gpu": "1"}}}},
		}
	}
	for filters, want := range map[string]string{
		"":                                    "n1 n2 m3",
		"name=n":                              "n1 n2",
		"id=b":                                "n2 m3",
		"id=a1 name=m":                        "",
		"name=n1 name=m":                      "n1 m3",
		"role=worker state=ready":             "n2",
		"role=worker role=manager":            "n1 n2 m3",
		"label=rack":                          "n1 n2",
		"label=rack=r2":                       "n2",
		"label=rack=r1 label=rack=r2":         "n1 n2",
		"label=rack label=ssd":                "n1",
		"label=rack=r2 label=ssd":             "",
		"label=rack=r2 name=n1 name=n2":       "n2",
		"label=rack=r1 label=ssd= state=down": "",
		"label=gpu":                           "m3", // of the engine
		"node.label=gpu":                      "",
		"node.label=rack=r2":                  "n2",
		"membership=accepted":                 "n1 n2 m3",
		"membership=pending":                  "",
	} {
		found, err := filter.Apply(strings.Fields(filters), nodeFilters, nodes())
		if err != nil {
			t.Errorf("%s: %v", filters, err)
		}
		var names []string
		for _, n := range found {
			names = append(names, n.Hostname)
		}
		if diff := cmp.Diff(want, strings.Join(names, " ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", filters, diff)
		}
	}
	for text, want := range map[string]string{
		"name":       `--filter "name": give KEY=VALUE; keys: name, id, label, node.label, role, state, membership`,
		"rack=r1":    `--filter "rack=r1": give KEY=VALUE; keys: name, id, label, node.label, role, state, membership`,
		"role=agent": `--filter "role=agent": values of role: worker, manager`,
	} {
		if _, err := filter.Apply([]string{text}, nodeFilters, nodes()); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
