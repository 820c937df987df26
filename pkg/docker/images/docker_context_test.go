package images

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestContextHost(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	files := map[string]string{"config.json": `{"currentContext": "desktop-linux", "auths": {"old.example.com": {"auth": "damaged"}}}`}
	for name, host := range map[string]string{"desktop-linux": "unix:///Users/ann/.docker/run/docker.sock", "server": "ssh://root@server"} {
		files[fmt.Sprintf("contexts/meta/%x/meta.json", sha256.Sum256([]byte(name)))] = fmt.Sprintf(`{"Endpoints": {"docker": {"Host": %q}}}`, host)
	}
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for variable, want := range map[string]string{"": "unix:///Users/ann/.docker/run/docker.sock", "server": "", "default": ""} {
		t.Setenv("DOCKER_CONTEXT", variable)
		if got := ContextHost(); got != want {
			t.Errorf("DOCKER_CONTEXT=%s: got %q, want %q", variable, got, want)
		}
	}
}
