package stackfiles

import (
	"os"
	"testing"
)

func TestListWith(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"":                             {},
		"docker-compose.yml:safe.yaml": {"docker-compose.yml": ""},
		"compose.yaml:compose.override.yaml:safe.yaml": {"compose.yaml": "", "compose.override.yaml": ""},
		"prod.yaml:safe.yaml":                          {"compose.yaml": "", ".env": "COMPOSE_FILE=prod.yaml:safe.yaml\n"},
	} {
		t.Chdir(t.TempDir())
		for name, content := range files {
			if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := ListWith("safe.yaml"); got != want {
			t.Errorf("with %v: got %q, want %q", files, got, want)
		}
	}
}
