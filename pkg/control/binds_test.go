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
	if warnings, err := deploy(anywhere, here, "/on/the/first"); err != nil || len(warnings) != 1 ||
		warnings[0] != "service blog_web mounts /on/the/first, which does not exist on m1, m2: tasks cannot start there; create it, or add a constraint" {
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

// Missing paths are created on the node that a service is bound to.
func TestBindsAreCreated(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	first, leader := g.managers[0], g.leader(t)
	deploy := func(web api.ServiceSpec, source string, may ...string) error {
		web.Task.Mounts = append(web.Task.Mounts, api.Mount{Type: api.MountBind, Source: source, Target: "/data"})
		_, err := rpc.Do(deadline(t), leader.client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{web}, CreatePaths: may})
		return err
	}
	bound, free := spec("blog_bound"), spec("blog_free")
	bound.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: first.node.Hostname}}
	if err := deploy(bound, "/new", "/new"); err != nil {
		t.Error(err)
	}
	if _, there := first.has.Load("/new"); !there {
		t.Error("the path was not created")
	}
	for _, tt := range []struct {
		web    api.ServiceSpec
		source string
		may    []string
		says   string
	}{
		{free, "/other", []string{"/other"}, "keep the service on one node, where orch then creates the path: add node.hostname==" + leader.node.Hostname + " to"},
		{bound, "/other", nil, "(" + first.node.Hostname + "): create it there"},
		{bound, "/etc/app.conf", []string{"/etc/app.conf"}, "(" + first.node.Hostname + "): create it there"},
	} {
		if err := deploy(tt.web, tt.source, tt.may...); err == nil || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s for %s: %v", tt.source, tt.web.Name, err)
		}
		for _, p := range g.managers {
			if _, there := p.has.Load(tt.source); there {
				t.Errorf("%s created %s", p.node.Hostname, tt.source)
			}
		}
	}
	pause := &api.UpdateNodeRequest{Node: leader.node.Hostname, Availability: api.AvailabilityPause}
	if _, err := rpc.Do(deadline(t), leader.client, api.CallUpdateNode, pause); err != nil {
		t.Fatal(err)
	}
	err := deploy(free, "/other", "/other")
	if err == nil || !strings.Contains(err.Error(), "add node.hostname==") || strings.Contains(err.Error(), "=="+pause.Node+" ") {
		t.Errorf("the advice must name a node that takes tasks: %v", err)
	}
}

func TestVanishedDirectoryOfADatabaseIsNotCreated(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	node, db := g.leader(t), spec("blog_db")
	db.Replicas = 1
	db.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: "/disk/db", Target: "/var/lib/mysql"}}
	deploy := func() error {
		_, err := rpc.Do(deadline(t), node.client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{db}, CreatePaths: []string{"/disk/db"}})
		return err
	}
	if err := deploy(); err != nil {
		t.Fatal(err)
	}
	node.has.Delete("/disk/db")
	if err := deploy(); err == nil || !strings.Contains(err.Error(), "To start empty, create the directory") {
		t.Errorf("without the directory: %v", err)
	}
	if _, there := node.has.LoadOrStore("/disk/db", true); there {
		t.Error("the deploy has created the directory")
	}
	if err := deploy(); err != nil {
		t.Errorf("with the directory: %v", err)
	}
}
