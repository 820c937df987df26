package change

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestDefinition(t *testing.T) {
	got := Definition(&api.ServiceSpec{
		Name: "shop_web", Replicas: 2, Labels: map[string]string{"team": "blue", "api-token": "t0ken"},
		Task: api.TaskSpec{
			Image: "web:1", Env: []string{"DB_PASSWORD=hunter2", "MODE=fast"},
			Command: []string{"serve", "-phunter2", "--token", "abcd", "postgres://app:sesame@db/shop"},
			Files:   []api.FileRef{{Class: api.ClassSecret, Name: "shop_key", ID: "version1", Target: "/run/secrets/key", Mode: 0o400}},
			Limits:  api.Resources{MemoryBytes: 64 << 20},
		},
	})
	want := []Setting{
		{"command", `["serve" "-p(hidden)" "--token" "(hidden)" "postgres://app:(hidden)@db/shop"]`},
		{"deploy.labels.api-token", api.Hidden},
		{"deploy.labels.team", "blue"},
		{"deploy.replicas", "2"},
		{"deploy.resources.limits.memory", "64 MiB"},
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

// A mask in a name that the reader knows would give the password away.
func TestPasswordThatEqualsAName(t *testing.T) {
	got := Definition(&api.ServiceSpec{
		Name: "shop_db", Alias: "db", Replicas: 1, Networks: []string{"shop_default"},
		Task: api.TaskSpec{
			Image: "postgres:17", User: "postgres", Env: []string{"APP_PASSWORD=shop", "POSTGRES_PASSWORD=postgres"},
			Command: []string{"serve", "-pshop", "--peer", "shop_replica"},
			Mounts:  []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/a"}, {Type: api.MountBind, Source: "/srv/shop", Target: "/b"}},
			Files:   []api.FileRef{{Class: api.ClassSecret, Name: "shop_key", Target: "/c", Mode: 0o400}},
		},
	})
	want := []Setting{
		{"alias", "db"},
		{"command", `["serve" "-p(hidden)" "--peer" "shop_replica"]`},
		{"deploy.replicas", "1"},
		{"environment.APP_PASSWORD", api.Hidden},
		{"environment.POSTGRES_PASSWORD", api.Hidden},
		{"image", "postgres:17"},
		{"name", "shop_db"},
		{"networks", `["shop_default"]`},
		{"secrets[/c]", "shop_key (0:0, mode 0400)"},
		{"user", "postgres"},
		{"volumes[/a]", "volume shop_data"},
		{"volumes[/b]", "bind /srv/shop"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
