package restic

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// The systemd unit gives the daemon a high CPU weight and protects it from the OOM killer. restic gets neither.
func TestResticLeavesTheDaemonsPrivileges(t *testing.T) {
	need.Root(t)
	program, out := filepath.Join(t.TempDir(), "restic"), filepath.Join(t.TempDir(), "out")
	script := "#!/bin/sh\n[ $1 != version ] || exec echo restic 0.18.1\ncat /proc/self/oom_score_adj /proc/self/cgroup >" + out
	must(t, os.WriteFile(program, []byte(script), 0o755))
	access := api.StoreAccess{Name: "offsite", StoreLocation: api.StoreLocation{Repository: t.TempDir()}, Password: "key"}
	must(t, open(t, access, Options{Program: program}).Prune(t.Context()))
	text, err := os.ReadFile(out)
	must(t, err)
	score, groups, _ := strings.Cut(string(text), "\n")
	if score != "1000" {
		t.Errorf("restic has the oom_score_adj %s", score)
	}
	if own, _ := os.ReadFile("/proc/self/cgroup"); groups == string(own) {
		t.Error("restic is in the daemon's control group")
	}
}
