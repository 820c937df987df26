package main

import (
	"context"
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveObjects serves a small cluster with one object of each kind, and returns the value of --host.
func serveObjects(t *testing.T) string {
	t.Helper()
	mux := rpc.NewMux()
	ended := time.Now().Add(-5*time.Minute - 10*time.Second)
	service := api.ServiceEntry{Service: api.Service{
		ID: "s123456789abcdef", Stack: "blog", VIP: netip.MustParseAddr("10.128.0.5"),
		Spec: api.ServiceSpec{
			Name: "blog_web", Alias: "web", Mode: api.ModeReplicated, Replicas: 3, Networks: []string{"blog_default"}, Labels: map[string]string{"tier": "front"},
			Task: api.TaskSpec{Image: "web:1", Pin: api.ImagePin{Digest: "sha256:00ff"}, Env: []string{"A=1"}}, Ports: []api.Port{{Published: 80, Target: 8080, Protocol: api.TCP}},
			Placement: api.Placement{Constraints: []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "worker"}}},
		},
		Ports:  []api.Port{{Published: 80, Target: 8080, Protocol: api.TCP}},
		Update: &api.UpdateStatus{State: api.RollbackComplete, StartedAt: ended, EndedAt: ended},
	}, Status: api.ServiceStatus{Name: "blog_web", Mode: api.ModeReplicated, Desired: 3, Running: 2}}
	node := api.NodeEntry{Leader: true, Node: api.Node{
		ID: "n123456789abcdef", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		Addr: netip.MustParseAddr("192.0.2.1"), APIPort: 7946, Labels: map[string]string{"rack": "r1"}, Info: api.NodeInfo{EngineVersion: "29.1", CPUs: 2, OS: "linux"},
	}}
	task := api.TaskEntry{NodeName: "n1", Task: api.Task{
		ID: "t123456789abcdef", ServiceID: service.ID, Networks: []api.NetworkID{"w123456789abcdef"}, Endpoint: api.Endpoint{Addr: netip.MustParseAddr("10.128.0.7")}, ServiceName: "blog_web", Stack: "blog", Slot: 1, NodeID: node.ID, Desired: api.DesiredRun, Spec: service.Spec.Task,
		Status: api.TaskStatus{State: api.TaskFailed, At: ended, Message: "exited with\ncode 3", ExitCode: 3, ContainerID: "c0ffee"},
	}}
	network := api.NetworkEntry{Network: api.Network{ID: "w123456789abcdef", Name: "blog_default", Stack: "blog"}, UsedBy: []string{"blog_web"}}
	file := api.FileEntry{ID: "f123456789abcdef", Name: "key", Labels: map[string]string{"tier": "front"}, CreatedAt: ended, UpdatedAt: ended}
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: node.Node, ClusterID: "c1"}, nil
	})
	rpc.Serve(mux, api.CallAuthority, func(context.Context, *api.Empty) (*api.AuthorityStatus, error) {
		return &api.AuthorityStatus{Authority: []byte("a"), Waiting: []string{"n1"}}, nil
	})
	rpc.Serve(mux, api.CallServices, func(_ context.Context, req *api.ServicesRequest) (*api.ServiceList, error) {
		return &api.ServiceList{Services: []api.ServiceEntry{service}}, cmdtest.Wanted(req.Services, "blog_web")
	})
	rpc.Serve(mux, api.CallStacks, func(context.Context, *api.Empty) (*api.StackList, error) {
		return &api.StackList{Stacks: []api.StackEntry{{Name: "blog", Services: 1, Tasks: 3}}}, nil
	})
	rpc.Serve(mux, api.CallNodes, func(_ context.Context, req *api.NodesRequest) (*api.NodeList, error) {
		return &api.NodeList{Nodes: []api.NodeEntry{node}}, cmdtest.Wanted(req.Nodes, "n1")
	})
	rpc.Serve(mux, api.CallTasks, func(_ context.Context, req *api.TasksRequest) (*api.TaskList, error) {
		return &api.TaskList{Tasks: []api.TaskEntry{task}}, cmdtest.Wanted([]string{req.Node}, "n1", "")
	})
	rpc.Serve(mux, api.CallNetworks, func(_ context.Context, req *api.NetworksRequest) (*api.NetworkList, error) {
		return &api.NetworkList{Networks: []api.NetworkEntry{network}}, cmdtest.Wanted(req.Networks, "blog_default")
	})
	rpc.Serve(mux, api.CallFiles, func(context.Context, *api.FilesRequest) (*api.FileList, error) {
		return &api.FileList{Files: []api.FileEntry{file}}, nil
	})
	rpc.Serve(mux, api.CallFile, func(_ context.Context, req *api.FileRequest) (*api.FileEntry, error) {
		found := file
		if found.Class = req.Class; req.Class == api.ClassConfig {
			found.Data = []byte("listen 80")
		}
		return &found, cmdtest.Wanted([]string{req.File}, "key")
	})
	return "unix://" + clitest.ServeLocal(t, mux)
}

// Templates that were written for docker give what they give there, beside the names of orch.
func TestDockerTemplates(t *testing.T) {
	host := serveObjects(t)
	for _, c := range []struct{ args, format, want string }{
		{"service ls", `{{.ID}} {{.Name}} {{.Mode}} {{.Replicas}} {{.Image}} {{.Ports}}`, "s123456789ab blog_web replicated 2/3 web:1 *:80->8080/tcp"},
		{"service ls", `table {{.ID}}\t{{.Name}}`, "ID             NAME\ns123456789ab   blog_web"},
		{"service ls", `table {{upper .Name}}\t{{.spec.task.image}}`, "NAME       IMAGE\nBLOG_WEB   web:1"},
		{"service ls", `{{.id}} {{.Name}} {{.spec.name}}`, "s123456789abcdef blog_web blog_web"},
		{"stack services blog", `{{json .Name}} {{truncate .Name 4}} {{pad .Mode 1 1}}|{{join (split .Name "_") "-"}} {{title .Mode}}`, `"blog_web" blog  replicated |blog-web Replicated`},
		{"stack ls", `{{.Name}} {{.Services}}`, "blog 1"},
		{"service ps blog_web", `{{.ID}} {{.Name}} {{.Image}} {{.Node}} {{.DesiredState}} {{.CurrentState}} {{.Error}}{{.Ports}}`,
			`t123456789ab blog_web.1 web:1 n1 Running Failed 5 minutes ago "exited with code 3"`},
		{"service ps blog_web --no-trunc", `{{.ID}}`, "t123456789abcdef"},
		{"stack ps blog --filter desired-state=running", `{{.Name}}`, "blog_web.1"},
		{"node ps", `{{.Name}}`, "blog_web.1"},
		{"node ps self --filter node=self", `{{.Name}}`, "blog_web.1"},
		{"node ls", `{{.ID}} {{if .Self}}*{{else}} {{ end }} {{.Hostname}} {{.Status}} {{.Availability}} {{.ManagerStatus}} {{.EngineVersion}} {{.TLSStatus}}`,
			"n123456789abcdef * n1 Ready Active Leader 29.1 Needs Rotation"},
		{"network ls", `{{.ID}} {{.Name}} {{.Driver}} {{.Scope}} {{.Internal}} {{.Labels}}`, "w123456789ab blog_default overlay swarm false com.docker.stack.namespace=blog"},
		{"secret ls", `{{.ID}} {{.Name}} {{.Driver}}{{.CreatedAt}} {{.UpdatedAt}} {{.Labels}} {{.Label "tier"}}`, "f123456789abcdef key 5 minutes ago 5 minutes ago tier=front front"},
		{"config ls", `{{.Name}}`, "key"},

		{"service inspect blog_web", `{{.ID}} {{.Spec.Name}} {{.Spec.Mode.Replicated.Replicas}} {{.Spec.TaskTemplate.ContainerSpec.Image}}`, "s123456789abcdef blog_web 3 web:1@sha256:00ff"},
		{"service inspect blog_web", `{{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}deployed{{end}}`, "rollback_completed"},
		{"service inspect blog_web", `{{range .Endpoint.VirtualIPs}}{{.NetworkID}} {{.Addr}}{{end}} {{range .Endpoint.Ports}}{{.PublishedPort}}:{{.TargetPort}}/{{.Protocol}}{{end}}`,
			"w123456789abcdef 10.128.0.5/32 80:8080/tcp"},
		{"service inspect blog_web", `{{index .Spec.Labels "tier"}} {{index .Spec.Labels "com.docker.stack.namespace"}} {{.spec.name}}`, "front blog blog_web"},
		{"service inspect blog_web", `{{json .Spec.Labels}} {{json .Spec.TaskTemplate.Placement.Constraints}}`, `{"com.docker.stack.namespace":"blog","tier":"front"} ["node.role==worker"]`},
		{"node inspect self", `{{.Status.State}} {{.Status.Addr}} {{.Spec.Role}} {{.Description.Hostname}} {{.ManagerStatus.Leader}} {{.ManagerStatus.Addr}} {{.Spec.Labels.rack}}`,
			"ready 192.0.2.1 manager n1 true 192.0.2.1:7946 r1"},
		{"network inspect blog_default", `{{.Id}} {{.ID}} {{.Driver}} {{.Scope}}`, "w123456789abcdef w123456789abcdef overlay swarm"},
		{"secret inspect key", `{{.ID}} {{.Spec.Name}} {{.Spec.Labels.tier}}`, "f123456789abcdef key front"},
		{"config inspect key key", `{{printf "%s" .Spec.Data}}`, "listen 80\nlisten 80"},
		{"inspect blog_web.1", `{{.Status.State}} {{.Status.Err}} {{.Status.ContainerStatus.ContainerID}} {{.Status.ContainerStatus.ExitCode}} {{.NodeID}} {{.DesiredState}}`,
			"failed exited with\ncode 3 c0ffee 3 n123456789abcdef running"},
		{"inspect t1234", `{{range .NetworksAttachments}}{{.Network.ID}} {{index .Addresses 0}}{{end}}`, "w123456789abcdef 10.128.0.7/32"},
		{"info", `{{.Swarm.LocalNodeState}} {{.Swarm.NodeID}} {{.Swarm.ControlAvailable}} {{.Name}} {{.ServerVersion}} {{.node.hostname}}`, "active n123456789abcdef true n1 29.1 n1"},
		{"inspect n1 key", `{{.ID}}`, "n123456789abcdef\nf123456789abcdef"},
	} {
		out, err := orch.Output(append(append([]string{"--host", host}, strings.Fields(c.args)...), "--format", c.format)...)
		if diff := cmp.Diff(strings.TrimSpace(c.want), strings.TrimSpace(out)); err != nil || diff != "" {
			t.Errorf("orch %s --format '%s': %v (-want +got):\n%s", c.args, c.format, err, diff)
		}
	}
}

// JSON has the fields of orch as before, and Docker's beside them. A program that ignores the case
// of names still reads orch's.
func TestJSONHasBothNames(t *testing.T) {
	host := serveObjects(t)
	decode := func(into any, args string) {
		t.Helper()
		out, err := orch.Output(append([]string{"--host", host}, strings.Fields(args)...)...)
		if err == nil {
			err = json.Unmarshal([]byte(out), into)
		}
		if err != nil {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
	var services []api.ServiceEntry
	var nodes []api.NodeEntry
	var tasks []api.TaskEntry
	var networks []api.NetworkEntry
	var files []api.FileEntry
	var stacks []api.StackEntry
	decode(&services, "service ls --format json")
	decode(&nodes, "node ls --format json")
	decode(&tasks, "service ps blog_web --format json")
	decode(&networks, "network ls --format json")
	decode(&files, "secret ls --format json")
	decode(&stacks, "stack ls --format json")
	if services[0].ID != "s123456789abcdef" || nodes[0].Availability != api.AvailabilityActive || tasks[0].ID != "t123456789abcdef" ||
		networks[0].Name != "blog_default" || files[0].Labels["tier"] != "front" || stacks[0].Services != 1 {
		t.Errorf("%+v %+v %+v %+v %+v %+v", services, nodes, tasks, networks, files, stacks)
	}

	var list []map[string]any
	decode(&list, "service ls --format json")
	if list[0]["Name"] != "blog_web" || list[0]["Replicas"] != "2/3" || list[0]["stack"] != "blog" {
		t.Errorf("%v", list)
	}
	var line map[string]any
	for _, kind := range []string{"service", "stack"} {
		out, err := orch.Output("--host", host, kind, "ls", "--format", "{{json .}}")
		if err != nil || json.Unmarshal([]byte(out), &line) != nil || line["Name"] == nil {
			t.Errorf("%s: %s, %v", kind, out, err)
		}
	}
	if line["Services"] != "1" || line["services"] != 1.0 {
		t.Errorf("%v", line)
	}

	var inspected []struct {
		ID   string
		Spec struct {
			Mode struct{ Replicated struct{ Replicas int } }
		}
	}
	decode(&inspected, "service inspect blog_web --format json")
	if inspected[0].Spec.Mode.Replicated.Replicas != 3 {
		t.Errorf("%+v", inspected)
	}
	var secret api.FileEntry // one secret is no list, as before
	if decode(&secret, "secret inspect key"); secret.Name != "key" {
		t.Errorf("%+v", secret)
	}
}

// --pretty prints what people look for, without empty sections.
func TestPretty(t *testing.T) {
	host := serveObjects(t)
	for args, want := range map[string]string{
		"network inspect --pretty blog_default": `
ID:       w123456789abcdef
Name:     blog_default
Stack:    blog
Used by:  blog_web
`,
		"node inspect --pretty self": `
ID:                  n123456789abcdef
Name:                n1
Labels:
  - rack=r1
Status:
  State:             Ready
  Availability:      Active
  Address:           192.0.2.1:7946
Manager status:      Leader
Platform:
  Operating system:  linux
Resources:
  CPUs:              2
Engine version:      29.1
`,
	} {
		out, err := orch.Output(append([]string{"--host", host}, strings.Fields(args)...)...)
		if diff := cmp.Diff(want, "\n"+out); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", args, err, diff)
		}
	}
	out, err := orch.Output("--host", host, "service", "inspect", "--pretty", "blog_web")
	for _, want := range []string{"Replicas: ", "2/3", "- tier=front", "node.role==worker", "- A=1", "rolled back"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%v, no %q in\n%s", err, want, out)
		}
	}
	if strings.Contains(out, "Resources") {
		t.Errorf("an empty section in\n%s", out)
	}
}
