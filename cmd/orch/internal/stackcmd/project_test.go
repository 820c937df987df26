package stackcmd

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// undeployable lacks a variable and a file, which only a deploy needs.
const undeployable = "{name: blog, services: {web: {image: '${TAG:?}', env_file: missing.env}}}"

func inProject(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("compose.yaml", []byte(undeployable), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestLogsOfTheProject(t *testing.T) {
	var asked api.StackLogsRequest
	host := serveLogs(t, &asked)
	inProject(t)
	out, err := orch.Output("--host", host, "logs", "--tail", "5", "web", "db")
	if err != nil || !strings.Contains(out, "ready") {
		t.Fatalf("%v:\n%s", err, out)
	}
	if asked.Stack != "blog" || asked.Options.Tail != 5 || !slices.Equal(asked.Services, []string{"web", "db"}) {
		t.Errorf("asked for %+v", asked)
	}
}

func TestTasksOfTheProject(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallTasks, func(_ context.Context, req *api.TasksRequest) (*api.TaskList, error) {
		asked := api.TaskID(req.Stack + "/" + req.Service)
		return &api.TaskList{Tasks: []api.TaskEntry{
			{Task: api.Task{ID: asked, Desired: api.DesiredRun}},
			{Task: api.Task{ID: "stops", Desired: api.DesiredStop, Status: api.TaskStatus{State: api.TaskRunning}}},
			{Task: api.Task{ID: "old", Desired: api.DesiredStop, Status: api.TaskStatus{State: api.TaskShutdown}}},
		}}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	inProject(t)
	for args, want := range map[string]string{
		"ps": "blog/\nstops\n", "ps -a": "blog/\nstops\nold\n", "ps web blog_db": "blog/blog_web\nstops\nblog/blog_db\n",
		"ps -f state=shutdown": "old\n", "stack ps shop": "shop/\nstops\nold\n", "stack ps -a shop": "shop/\nstops\nold\n",
	} {
		if out, err := orch.Output(strings.Fields("--host " + host + " " + args + " -q --no-trunc")...); out != want || err != nil {
			t.Errorf("%q: %q, %v; want %q", args, out, err, want)
		}
	}
}

func TestProjectCommandsNeedTheirProject(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "compose.yaml", "{x-orch: {cluster: other}, services: {web: {image: i}}}")
	for _, command := range []string{"ps", "logs"} {
		t.Chdir(f.Dir)
		if _, err := orch.Output(command); err == nil || !strings.Contains(err.Error(), "is for the cluster other") {
			t.Errorf("%s on another cluster: %v", command, err)
		}
		t.Chdir(t.TempDir())
		if _, err := orch.Output(command); err == nil || !strings.Contains(err.Error(), "`orch stack "+command+" STACK`") {
			t.Errorf("%s without a compose file: %v", command, err)
		}
	}
}

// The errors for the habits of docker compose, and for names of other stacks, say what to type.
func TestProjectCommandsNameWhatWorks(t *testing.T) {
	var list api.ServiceList
	for _, stack := range []string{"blog", "staging", "web"} {
		list.Services = append(list.Services, api.ServiceEntry{Service: api.Service{Stack: stack, Spec: api.ServiceSpec{Name: stack + "_web"}}})
	}
	mux, unknown := rpc.NewMux(), api.Errorf(api.CodeNotFound, "the daemon's error")
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) { return &list, nil })
	rpc.Serve(mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) { return nil, unknown })
	rpc.ServeStream(mux, api.CallStackLogs, func(context.Context, *api.StackLogsRequest, func(*api.LogChunk) error) error { return unknown })
	host := "unix://" + clitest.ServeLocal(t, mux)
	inProject(t)
	for typed, want := range map[string]string{
		"ps -f compose.yaml -f b.yml":       "-f is --filter in orch ps: name compose files with `-c compose.yaml -c b.yml`",
		"logs -f compose.yaml -f b.yml web": "-f is --follow in orch logs: name compose files with `-c compose.yaml -c b.yml`",
		"ps staging":                        "staging is a stack: use `orch stack ps staging`",
		"logs staging_web --tail 1":         "staging_web is no service of this directory's stack: use `orch service logs staging_web`",
		"ps web typo":                       "the daemon's error\nFor any stack or service, use `orch stack ps STACK` or `orch service ps SERVICE`",
	} {
		if _, err := orch.Output(strings.Fields("--host " + host + " " + typed)...); err == nil || err.Error() != want {
			t.Errorf("orch %s: %v, want %s", typed, err, want)
		}
	}
}
