package stackcmd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveBuilt is a leader that plans with the real planner. It takes the stack of the first plan for deployed.
func serveBuilt(t *testing.T) {
	snap := new(api.Snapshot).With([]api.Change{{Cluster: &api.Cluster{ID: "ours"}}})
	mux := rpc.NewMux()
	clitest.ServeCluster(mux, "")
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) { return &api.ServiceList{}, nil })
	rpc.Serve(mux, api.CallPlan, func(_ context.Context, req *api.PlanRequest) (*api.Plan, error) {
		first, pin := len(snap.Services) == 0, change.Unbuilt
		if first {
			pin = api.ImagePin{ID: "sha256:0123456789abcdef"}
		}
		for i, s := range req.Deploy.Services {
			if slices.Contains(req.Unbuilt, s.Name) {
				req.Deploy.Services[i].Task.Pin = pin
			}
		}
		in := change.Input{Snapshot: snap, Now: time.Now(), NewID: func() string { return api.NewID(rand.Reader) }}
		plan, err := change.Make(in, change.Deploy{DeployRequest: req.Deploy})
		if err != nil {
			return nil, err
		}
		if first {
			snap = snap.With(plan.Changes)
		}
		return plan.Describe(), nil
	})
	t.Setenv(cli.HostVariable, "unix://"+clitest.ServeLocal(t, mux))
}

// A plan builds nothing, so it cannot know whether a service with build: changes.
func TestPlanWithBuild(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	serveBuilt(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", `
services:
  web:
    build: .
    command: [serve, "${WEB:-1}"]
    pre_start: [{image: busybox, command: ["true"]}]
  db: {image: "postgres:${DB:-1}"}
jobs:
  monthly:
    build: .
    triggers: {schedule: ["@monthly"]}
`)
	check := func(what, flags string, wantStatus int, wantUnknown ...string) {
		t.Helper()
		stdout, stderr, status := orch.Run(t, t.Context(), strings.Fields("deploy img --plan --format json "+flags)...)
		var plan cli.Plan
		if err := json.Unmarshal([]byte(stdout), &plan); err != nil || status != wantStatus {
			t.Fatalf("%s: exit status %d, want %d: %v\n%s%s", what, status, wantStatus, err, stdout, stderr)
		}
		slices.Sort(plan.Unknown)
		if diff := cmp.Diff(wantUnknown, plan.Unknown); diff != "" {
			t.Errorf("%s: unknown (-want +got):\n%s\n%s", what, diff, stdout)
		}
	}
	check("a new stack", "--exit-code", 2)
	built := []string{"img_monthly", "img_web", api.StepName("img_web", 0)}
	check("the same file", "--exit-code", 3, built...)
	check("without --exit-code", "", 0, built...)
	text, _, _ := orch.Run(t, t.Context(), "deploy", "img", "--plan")
	cmdtest.HasInOrder(t, text, "img_db: unchanged", "img_web: unknown (updated only if the build gives a new image)")

	t.Setenv("DB", "2")
	check("another service changes", "--exit-code", 2, built...)
	t.Setenv("DB", "1")
	t.Setenv("WEB", "2")
	check("the built service changes", "--exit-code", 2, "img_monthly")

	f.Write(t, "compose.yaml", "services: {web: {build: {context: ., dockerfile: Missing}}}")
	if _, stderr, status := orch.Run(t, t.Context(), "deploy", "img", "--plan", "--exit-code"); status != 1 || !strings.Contains(stderr, "its Dockerfile") {
		t.Errorf("without a Dockerfile: exit status %d: %s", status, stderr)
	}
}

// A deploy asks for its plan before the builds. The leader would not find the image of a service that shares a build.
func TestServicesThatShareABuildAreUnbuilt(t *testing.T) {
	req := &api.DeployRequest{}
	for name, image := range map[string]string{"web": "app", "worker": "app:latest", "cron": "app:v7", "old": "app:v6", "db": "postgres"} {
		req.Services = append(req.Services, api.ServiceSpec{Name: name, Task: api.TaskSpec{Image: image}})
	}
	builds := []compose.Build{{Service: "web", ImageBuild: api.ImageBuild{Name: "app", Tags: []string{"app:v7"}}}}
	got := slices.Sorted(slices.Values(planOf(req, builds).Unbuilt))
	if diff := cmp.Diff([]string{"cron", "web", "worker"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
