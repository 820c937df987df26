package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

// listedTargets returns the targets that make lists with these arguments, in their order.
func listedTargets(t *testing.T, arguments ...string) []string {
	need.Program(t, "make")
	cmd := exec.CommandContext(t.Context(), "make", arguments...)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return captures(`^  make (\S+) +\S`, string(out))
}

func TestMakeListsTheMainTargets(t *testing.T) {
	want := strings.Fields("build install uninstall demo test test-all check generate bench dist clean help-all")
	if diff := cmp.Diff(want, listedTargets(t)); diff != "" {
		t.Errorf("make (-want +got):\n%s", diff)
	}
}

func TestHelpAllListsEveryTarget(t *testing.T) {
	// These are steps of other targets.
	unlisted := strings.Fields("help go compile-model dependency-rule markers lint portable generated")
	defined := captures(`^([a-z0-9-]+):`, readMakefiles(t, "../.."))
	if diff := cmp.Diff(set(defined), set(append(listedTargets(t, "help-all"), unlisted...))); diff != "" {
		t.Errorf("targets (-Makefile +help-all):\n%s", diff)
	}
}
