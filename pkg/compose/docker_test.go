package compose_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/orch-dev/orch/pkg/api"
)

// Settings written for docker compose keep their meaning.
func TestLoadAsInDocker(t *testing.T) {
	got, err := load(t, nil, `
services:
  bare: {image: i, entrypoint: "", command: migrate up}
  empty: {image: i, entrypoint: serve, command: []}
  image: {image: i, command: ""}
  plain: {image: i, network_mode: "", pid: "", ipc: "", userns_mode: ""}
  bridged: {image: i, network_mode: bridge}
  host: {image: i, extra_hosts: ["host.docker.internal:host-gateway"]}
  probed: {image: i, healthcheck: {test: [CMD-SHELL, pg_isready, -U, postgres]}}
  once: {image: i}
  loop: {image: i, restart: always}
  later:
    image: i
    depends_on: {once: {condition: service_completed_successfully}, loop: {condition: service_completed_successfully}}
`)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]func(*api.ServiceSpec){
		"bare":    func(s *api.ServiceSpec) { s.Task.Entrypoint, s.Task.Command = []string{""}, []string{"migrate", "up"} },
		"empty":   func(s *api.ServiceSpec) { s.Task.Entrypoint = []string{"serve"} },
		"image":   nil,
		"plain":   nil,
		"bridged": nil,
		"host": func(s *api.ServiceSpec) {
			s.Task.Container = &api.ContainerOptions{ExtraHosts: []api.HostEntry{{Name: "host.docker.internal"}}}
		},
		"probed": func(s *api.ServiceSpec) {
			s.Task.Health = &api.Healthcheck{Test: []string{"CMD-SHELL", "pg_isready", "-U", "postgres"}}
		},
		"once": func(s *api.ServiceSpec) { s.Restart.Condition = api.RestartNone },
		"loop": nil,
		"later": func(s *api.ServiceSpec) {
			s.DependsOn = []api.Dependency{{Service: "blog_loop", Condition: api.DependencyCompleted}, {Service: "blog_once", Condition: api.DependencyCompleted}}
		},
	}
	if len(got.Services) != len(want) {
		t.Fatalf("%d services", len(got.Services))
	}
	for _, is := range got.Services {
		service := plainService(is.Alias)
		if is.Alias != "probed" && is.Alias != "loop" { // the file uses restart, so the others are set-up scripts
			service.Restart.Condition = api.RestartOnFailure
		}
		if change := want[is.Alias]; change != nil {
			change(&service)
		}
		if diff := cmp.Diff(service, is, cmpProject); diff != "" {
			t.Errorf("%s (-want +got):\n%s", is.Alias, diff)
		}
	}
	const warnings = `compose.yaml:5:30: services.image.command: an empty command means the image's command; set entrypoint too to run without one
compose.yaml:7:37: services.bridged.network_mode: the service joins the stack's default network instead, and reaches the other services there; omit network_mode, or give the service a network of its own
compose.yaml:9:36: services.probed.healthcheck.test: only the first string after CMD-SHELL is run; write the command line as one string, or use CMD
compose.yaml:14:69: services.later.depends_on.loop: "loop" restarts after every exit and never completes; set services.loop.deploy.restart_policy.condition to "on-failure"`
	if diff := cmp.Diff(warnings, messages(got.Warnings)); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

// A service with network_mode bridge creates and joins the stack's default network.
func TestLoadBridgeAlone(t *testing.T) {
	got, err := load(t, nil, "services: {web: {image: i, network_mode: bridge}}\n")
	if err != nil || len(got.Networks) != 1 || got.Networks[0].Name != "blog_default" || len(got.Services[0].Networks) != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
}
