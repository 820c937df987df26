package main

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
)

// Without a flag, a variable or a context, commands use the socket of this machine's daemon.
func TestDefaultSocket(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv(cli.ContextVariable, "")
	if out, err := orch.Output("context", "ls"); err != nil || !strings.Contains(out, "unix:///run/orch/orch.sock") {
		t.Errorf("%v:\n%s", err, out)
	}
}
