package building

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func node(name, arch string, role api.Role, changes ...func(*api.Node)) *api.Node {
	n := &api.Node{Hostname: name, Role: role, State: api.NodeReady, Availability: api.AvailabilityActive, Info: api.NodeInfo{OS: "linux", Arch: arch}}
	for _, change := range changes {
		change(n)
	}
	return n
}

func drained(n *api.Node) { n.Availability = api.AvailabilityDrain }

func TestChoice(t *testing.T) {
	const manager, worker = api.RoleManager, api.RoleWorker
	mixed := []*api.Node{node("a", "aarch64", worker), node("b", "x86_64", manager), node("c", "aarch64", manager)}
	on := func(name string) api.Placement {
		return api.Placement{Constraints: []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: name}}}
	}
	for name, c := range map[string]struct {
		build     api.ImageBuild
		placement api.Placement
		nodes     []*api.Node
		want      string
	}{
		"most nodes, and a manager": {nodes: mixed, want: "[linux/arm64 linux/amd64] c"},
		"constraint":                {nodes: mixed, placement: on("b"), want: "[linux/amd64] b"},
		"constraint without a node": {nodes: mixed, placement: on("z"), want: "[linux/arm64 linux/amd64] c"},
		"platform of the file":      {nodes: mixed, build: api.ImageBuild{Platform: "linux/x86_64/v2"}, want: "[linux/amd64] b"},
		"platform of no node":       {nodes: mixed, build: api.ImageBuild{Platform: "linux/riscv64"}, want: "[linux/riscv64] b"},
		"platforms of the file":     {nodes: mixed, build: api.ImageBuild{Platforms: []string{"linux/s390x", "linux/amd64"}}, want: "[linux/amd64] b"},
		"drained manager":           {nodes: []*api.Node{node("a", "x86_64", manager, drained), node("b", "aarch64", worker)}, want: "[linux/arm64] b"},
		"all drained":               {nodes: []*api.Node{node("a", "x86_64", manager, drained)}, want: "[linux/amd64] no node is ready and active: see `orch node ls`"},
	} {
		platforms := platformsFor(&c.build, c.placement, c.nodes)
		n, err := builderFor(platforms, c.nodes)
		got := fmt.Sprint(platforms, " ", err)
		if err == nil {
			got = fmt.Sprint(platforms, " ", n.Hostname)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
