package control

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A service that mounts a missing path is refused if no suitable node has it. Other nodes do
// not count.
func TestBinds(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	here := t.TempDir()
	for _, p := range g.managers {
		p.has.Store(here, true)
	}
	g.managers[0].has.Store("/on/the/first", true)
	first := g.managers[0].node.Hostname
	deploy := func(constraint api.Constraint, sources ...string) ([]string, error) {
		web := spec("blog_web")
		web.Placement.Constraints = []api.Constraint{constraint}
		for _, source := range sources {
			web.Task.Mounts = append(web.Task.Mounts, api.Mount{Type: api.MountBind, Source: source, Target: source})
		}
		res, err := rpc.Do(deadline(t), g.leader(t).client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "blog_default"}}})
		if err != nil {
			return nil, err
		}
		return res.Warnings, nil
	}
	anywhere := api.Constraint{Key: "node.hostname", Op: api.OpNotEqual, Value: "nobody"}
	elsewhere := api.Constraint{Key: "node.hostname", Op: api.OpNotEqual, Value: first}
	if warnings, err := deploy(anywhere, here, "/of/{{.Node.Hostname}}"); err != nil || len(warnings) > 0 {
		t.Errorf("a path on all nodes: %q, %v", warnings, err)
	}
	if warnings, err := deploy(anywhere, here, "/on/the/first"); err != nil || len(warnings) > 0 {
		t.Errorf("a path on one node: %q, %v", warnings, err)
	}
	for _, c := range []struct {
		constraint api.Constraint
		path, want string
	}{
		{anywhere, "/nowhere", "service blog_web mounts /nowhere, which exists on none of the nodes that can run the service (m0, m1, m2)"},
		{elsewhere, "/on/the/first", "service blog_web mounts /on/the/first, which exists on none of the nodes that can run the service (m1, m2)"},
	} {
		if _, err := deploy(c.constraint, c.path); api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.path, err)
		}
	}
}

// The leader asks the nodes, and tells the directories that a file lets it create from other paths.
func TestBindsToCreate(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	deploy := func(source string, may ...string) error {
		web := spec("blog_web")
		web.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: source, Target: "/data"}}
		_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{web}, CreatePaths: may})
		return err
	}
	for source, may := range map[string][]string{"/other": nil, "/etc/app.conf": {"/etc/app.conf"}} {
		if err := deploy(source, may...); err == nil || !strings.Contains(err.Error(), "(m0, m1, m2): create it there") {
			t.Errorf("%s: %v", source, err)
		}
	}
	// These nodes report no version, so none of them counts as able to create it.
	if err := deploy("/new", "/new"); err == nil || !strings.Contains(err.Error(), "after which orch creates it") {
		t.Errorf("a directory that orch may create: %v", err)
	}
}
