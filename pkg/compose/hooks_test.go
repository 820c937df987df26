package compose_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPreStart(t *testing.T) {
	project, err := load(t, nil, `
services:
  db: {image: db}
  web:
    image: web
    hostname: www
    user: app
    ports: ["80:80"]
    labels: {team: a}
    environment: {A: "1"}
    networks: {default: {aliases: [site]}}
    depends_on: [db]
    volumes: ["data:/data"]
    deploy: {replicas: 3, placement: {constraints: [node.role==worker]}}
    pre_start:
      - {command: migrate up, volumes: ["cache:/cache"]}
      - {command: chown, image: tool, user: root, environment: {B: "2"}, per_replica: true}
volumes: {data: {}, cache: {}}`)
	if err != nil {
		t.Fatal(err)
	}
	web, step := project.Services[1], project.Services[2]
	want := plainService("web-pre-start-1")
	want.Mode, want.EndpointMode, want.Restart = api.ModeReplicatedJob, api.EndpointDNSRR, api.RestartPolicy{Condition: api.RestartNone}
	want.PreStartStep, want.Placement = &api.PreStartStep{Of: "blog_web"}, web.Placement
	want.DependsOn = []api.Dependency{{Service: "blog_db", Condition: api.DependencyStarted}}
	want.Task = api.TaskSpec{
		Image: "web", Command: []string{"migrate", "up"}, User: "app", Env: []string{"A=1"}, StopGrace: web.Task.StopGrace,
		Health: &api.Healthcheck{Test: []string{"NONE"}},
		Mounts: []api.Mount{{Type: api.MountVolume, Source: "blog_cache", Target: "/cache"}, web.Task.Mounts[0]},
	}
	if diff := cmp.Diff(want, step); diff != "" {
		t.Errorf("the step (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(append(want.DependsOn, api.Dependency{Service: step.Name, Condition: api.DependencyCompleted}), web.DependsOn); diff != "" {
		t.Errorf("dependencies (-want +got):\n%s", diff)
	}
	hooks := &api.Hooks{PreStart: []api.InitContainer{{Image: "tool", Command: []string{"chown"}, User: "root", Env: []string{"B=2"}}}}
	if diff := cmp.Diff(hooks, web.Task.Hooks); diff != "" {
		t.Errorf("hooks (-want +got):\n%s", diff)
	}
}

func TestWrongHooks(t *testing.T) {
	for hooks, want := range map[string]string{
		"pre_stop: [{command: a}, {command: []}]":           "compose.yaml:4:30: services.web.pre_stop[1]: the command is empty",
		"pre_start: [{per_replica: true}, {command: a}]":    "compose.yaml:4:38: services.web.pre_start[1]: a step that runs once cannot follow a step with per_replica; put it first, or give it per_replica too",
		"pre_start: [{per_replica: true, mem_limit: 100m}]": "compose.yaml:4:48: services.web.pre_start[0].mem_limit: a step with per_replica has the service's mem_limit; set it on the service",
		"pre_start: [{uts: host}]":                          "compose.yaml:4:18: services.web.pre_start[0].uts: every task has its own UTS namespace",
		"pre_start: [{comand: a}]":                          `compose.yaml:4:18: services.web.pre_start[0].comand: unknown key; did you mean "command"?`,
	} {
		if _, err := load(t, nil, "services:\n  web:\n    image: web\n    "+hooks); fmt.Sprint(err) != want {
			t.Errorf("%s:\n got %v\nwant %s", hooks, err, want)
		}
	}
}
