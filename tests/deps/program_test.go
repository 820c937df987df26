package deps

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// etcd 3.3 has known vulnerabilities, which scanners report for every program that links any part of it. The main
// package of raft-wal imports it, so only tests may use that package.
func TestProgramHasNoEtcd(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "./cmd/orch")
	cmd.Dir, cmd.Env = filepath.Join("..", ".."), append(os.Environ(), "GOOS=linux")
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), module+"consensus\n") {
		t.Fatalf("go list does not show the program's packages: %v", err)
	}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(path, "github.com/coreos/etcd") {
			t.Errorf("the program links %s: `go mod why %[1]s` shows the import", path)
		}
	}
}
