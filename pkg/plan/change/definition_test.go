package change

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

func TestDefinition(t *testing.T) {
	got := Definition(passwords.New().Spec(&api.ServiceSpec{
		Name: "shop_web", Replicas: 2, Labels: map[string]string{"team": "blue", "api-token": "t0ken"},
		Task: api.TaskSpec{
			Image: "web:1", Env: []string{"DB_PASSWORD=hunter2", "MODE=fast"},
			Entrypoint: []string{"serve"}, Command: []string{"--token", "abcd"},
			Files:  []api.FileRef{{Class: api.ClassSecret, Name: "shop_key", ID: "version1", Target: "/run/secrets/key", Mode: 0o400}},
			Limits: api.Resources{MemoryBytes: 64 << 20},
		},
	}))
	want := []Setting{
		{"command", api.Hidden},
		{"deploy.labels.api-token", api.Hidden},
		{"deploy.labels.team", "blue"},
		{"deploy.replicas", "2"},
		{"deploy.resources.limits.memory", "64 MiB"},
		{"entrypoint", `["serve"]`},
		{"environment.DB_PASSWORD", api.Hidden},
		{"environment.MODE", api.Hidden},
		{"image", "web:1"},
		{"name", "shop_web"},
		{"secrets[/run/secrets/key]", "shop_key (0:0, mode 0400)"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
