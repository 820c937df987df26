package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// completed returns what the shell gets for the last word of a command line.
func completed(t *testing.T, line ...string) string {
	t.Helper()
	var out bytes.Buffer
	root := newRootCommand()
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(append([]string{"__completeNoDesc"}, line...))
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	text, _, _ := strings.Cut(out.String(), "Completion ended with directive: ")
	return strings.Join(strings.Fields(text), " ")
}

func TestCompletion(t *testing.T) {
	defer func(limit time.Duration) { completionPatience = limit }(completionPatience)
	completionPatience = time.Minute // this machine may be slow
	t.Setenv("HOME", t.TempDir())
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return &api.NodeList{Nodes: []api.NodeEntry{{Node: api.Node{Hostname: "n2", Info: api.NodeInfo{Volumes: []string{"blog_data"}}}}, {Node: api.Node{Hostname: "n1"}}}}, nil
	})
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		web, db := api.ServiceEntry{}, api.ServiceEntry{}
		web.Spec.Name, db.Spec.Name = "blog_web", "blog_db"
		return &api.ServiceList{Services: []api.ServiceEntry{web, db}}, nil
	})
	rpc.Serve(mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) {
		task := api.TaskEntry{Task: api.Task{ServiceName: "blog_web", Slot: 2}}
		return &api.TaskList{Tasks: []api.TaskEntry{task, task}}, nil // one slot, tried twice
	})
	t.Setenv(cli.HostVariable, "unix://"+clitest.ServeLocal(t, mux))
	const files, none, noSpace = ":0", ":4", ":6"
	for line, want := range map[string]string{
		"node ps ":                    "n1 n2 " + none,
		"node rm n1 ":                 "n2 " + none,
		"service logs ":               "blog_db blog_web blog_web.2 " + none,
		"stack logs blog x ":          "blog_db blog_web " + none,
		"service scale ":              "blog_db= blog_web= " + noSpace,
		"why ":                        "blog_db blog_web blog_web.2 n1 n2 " + none,
		"net flows --node ":           "n1 n2 " + none,
		"net flows --service ":        "blog_db blog_web " + none,
		"node ps n1 ":                 "n2 " + none,
		"service ps blog_web ":        "blog_db " + none,
		"volume move x --from ":       "n1 n2 " + none,
		"volume use x --content ":     "blog_data " + none,
		"volume forget ":              "blog_data " + none,
		"node update --availability ": "active pause drain " + none,
		"service ps -f node=":         "node=n1 node=n2 " + none,
		"secret ls --filter ":         "name= id= label= stack= " + noSpace,
		"inspect ":                    "blog_db blog_web blog_web.2 n1 n2 " + none,
		"--context ":                  "default " + none,
		"context use ":                "default " + none,
		"stack rm ":                   none, // the daemon refuses to say
		"cluster backup ":             files,
		"secret create ":              none,
		"secret create key ":          files,
		"join-token ":                 "worker manager " + none,
		"lab stop ":                   files, // nodes of a lab, not of the cluster
		"--host unix:///no why ":      none,
	} {
		if diff := cmp.Diff(want, completed(t, strings.Split(line, " ")...)); diff != "" {
			t.Errorf("orch %s: (-want +got):\n%s", line, diff)
		}
	}
}
