package change

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A task of `orch run` has the service's environment, networks, links and volumes, but not its ports and
// names.
func TestRunSpec(t *testing.T) {
	spec := api.ServiceSpec{
		Name: "blog_" + strings.Repeat("x", 50), Alias: "web", Mode: api.ModeGlobal, Networks: []string{"net"}, NetworkAliases: map[string][]string{"net": {"www"}},
		Ports: []api.Port{{Target: 80}}, DependsOn: []api.Dependency{{Service: "blog_db"}}, Links: map[string]string{"db": "blog_postgres"},
		Task: api.TaskSpec{Image: "i", Entrypoint: []string{"start"}, Command: []string{"serve"}, Env: []string{"A=1", "B=2"}, Singleton: true, Mounts: []api.Mount{{Target: "/data"}}},
	}
	got := runSpec(&spec, "abcdefgh", &api.Run{Command: []string{"migrate"}, Env: []string{"A=3"}, NoDeps: true, Console: api.Console{TTY: true}})
	if len(got.Name) > maxRunName || !strings.HasSuffix(got.Name, "_run_abcdef") {
		t.Errorf("%+v", got)
	}
	got.Name = ""
	want := api.ServiceSpec{
		Mode: api.ModeReplicatedJob, Replicas: 1, Networks: []string{"net"}, Links: spec.Links, EndpointMode: api.EndpointDNSRR, Restart: api.RestartPolicy{Condition: api.RestartNone},
		Task: api.TaskSpec{Image: "i", Env: []string{"A=3", "B=2"}, Mounts: []api.Mount{{Target: "/data"}}, Health: &api.Healthcheck{Test: []string{"NONE"}},
			Container: &api.ContainerOptions{TTY: true}, Attended: &api.Attended{Entrypoint: []string{"start"}, Command: []string{"migrate"}}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
