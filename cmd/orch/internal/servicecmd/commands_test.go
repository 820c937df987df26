package servicecmd

import (
	"context"
	"encoding/base64"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// An empty --image, for example from an unset variable, is an error.
func TestUpdateToNoImage(t *testing.T) {
	cmd := orch.Root()
	cmd.SetArgs([]string{"--host", "unix://" + filepath.Join(t.TempDir(), "none.sock"), "service", "update", "--image", "", "blog_web"})
	if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "--image") {
		t.Error(err)
	}
}

// Without --image, the command sends credentials for the service's current image.
func TestUpdateWithRegistryAuth(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	config := `{"auths": {"registry.example.com": {"auth": "` + base64.StdEncoding.EncodeToString([]byte("ann:secret")) + `"}}}`
	if err := os.WriteFile(filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	var got api.SetServiceRequest
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		web := api.Service{ID: "abc", Spec: api.ServiceSpec{Name: "blog_web", Task: api.TaskSpec{Image: "registry.example.com/web:1"}}}
		return &api.ServiceList{Services: []api.ServiceEntry{{Service: web}}}, nil
	})
	rpc.Serve(mux, api.CallSetService, func(_ context.Context, req *api.SetServiceRequest) (*api.SetServiceResponse, error) {
		got = *req
		return &api.SetServiceResponse{Service: "blog_web", Action: "updated"}, nil
	})
	socket := clitest.ServeLocal(t, mux)
	for _, service := range []string{"blog_web", "ab"} {
		cmd := orch.Root()
		cmd.SetOut(io.Discard)
		cmd.SetArgs([]string{"--host", "unix://" + socket, "service", "update", "--detach", "--force", "--with-registry-auth", service})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(&api.RegistryAuth{Username: "ann", Password: "secret"}, got.Spec.Task.RegistryAuth); diff != "" || got.Service != "abc" {
			t.Errorf("service %s (-want +got):\n%s", got.Service, diff)
		}
	}
}

// Removing a service waits for its own tasks, not for those of a new service with the same name, or on a dead node.
func TestServiceRemoveWaits(t *testing.T) {
	task := func(id api.ServiceID, removed bool) api.TaskEntry {
		return api.TaskEntry{Task: api.Task{ServiceID: id, ServiceName: "blog_web", Stack: "blog", Status: api.TaskStatus{Removed: removed}}}
	}
	asked := 0
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRemoveServices, func(_ context.Context, req *api.RemoveServicesRequest) (*api.RemoveServicesResponse, error) {
		return &api.RemoveServicesResponse{Services: []api.RemovedService{{ID: "old", Name: req.Services[0], Stack: "blog"}}}, nil
	})
	rpc.Serve(mux, api.CallTasks, func(_ context.Context, req *api.TasksRequest) (*api.TaskList, error) {
		if req.Stack != "blog" {
			t.Errorf("asked for %+v", req)
		}
		asked++
		lost := task("old", asked > 3) // it had ended before its node died
		lost.Status.State, lost.NodeDown = api.TaskShutdown, true
		singleton := task("old", false) // it may run on a dead node until its fence ends it
		singleton.Status.State, singleton.NodeDown = api.TaskRunning, true
		if asked >= 3 {
			singleton.Status.State = api.TaskOrphaned
		}
		cutOff := task("old", false)
		cutOff.Status.State, cutOff.NodeDown, cutOff.NodeName, singleton.Spec.Singleton = api.TaskOrphaned, true, "n3", true
		return &api.TaskList{Tasks: []api.TaskEntry{task("new", false), task("old", asked >= 2), lost, singleton, cutOff}}, nil
	})
	var out strings.Builder
	cmd := orch.Root()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs([]string{"--host", "unix://" + clitest.ServeLocal(t, mux), "service", "rm", "blog_web"})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("blog_web: removing\nwarning: node n3 does not respond: if it is only cut off, its tasks run on until it returns\nblog_web: removed\n", out.String()); diff != "" || asked != 3 {
		t.Errorf("asked %d times (-want +got):\n%s", asked, diff)
	}
}

// Completed tasks are shown apart from running ones.
func TestReplicasOfCompleted(t *testing.T) {
	for want, s := range map[string]api.ServiceStatus{
		"1/2":               {Desired: 2, Running: 1},
		"0/1 (1 completed)": {Desired: 1, Completed: 1},
	} {
		if got := overview.Replicas(s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestParseScale(t *testing.T) {
	for _, args := range [][]string{nil, {"web"}, {"=3"}, {"web="}, {"web=-1"}, {"web=x"}, {"web=1", "web=2"}} {
		if req, err := parseScale(args); err == nil {
			t.Errorf("%q: %v", args, req.Replicas)
		}
	}
	req, err := parseScale([]string{"web=0", "db=2"})
	if err != nil || req.Replicas["web"] != 0 || req.Replicas["db"] != 2 {
		t.Errorf("%v, %v", req, err)
	}
}
