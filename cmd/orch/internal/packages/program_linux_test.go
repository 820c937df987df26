package packages

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/need"
)

// inactiveSection is the advice of `orch doctor` for an inactive node.
const inactiveSection = "docs/on-call.md#a-machine-has-a-new-address-or-is-a-copy"

// buildOrch builds the program with the Makefile's flags, and returns its path, PREFIX/bin/orch.
func buildOrch(t *testing.T, repository string) string {
	t.Helper()
	prefix, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(prefix, "bin", "orch")
	runScript(t, "cd "+repositoryRoot+"; MAKEFLAGS= make -s --eval 'program: ; $(GO) build $(BUILD_FLAGS) -o "+program+" ./cmd/orch' program RELEASE_REPOSITORY="+repository, nil)
	return program
}

// checkDoctor runs `orch doctor` against an inactive node, and compares the page in its text and in its JSON.
func checkDoctor(t *testing.T, program, wantText, wantURL string) {
	t.Helper()
	out, _ := exec.CommandContext(t.Context(), program, "doctor").CombinedOutput() // the status is 1
	if !strings.Contains(string(out), " see "+wantText+"\n") {
		t.Errorf("want the page %s in:\n%s", wantText, out)
	}
	out, _ = exec.CommandContext(t.Context(), program, "doctor", "--format", "json").Output()
	var findings []doctor.Finding
	if err := json.Unmarshal(out, &findings); err != nil || len(findings) != 1 || findings[0].See != wantURL {
		t.Errorf("want one finding with the URL %s, got %s: %v", wantURL, out, err)
	}
}

// checkError runs a command against a node whose error names a page, and compares the page in the command's error.
func checkError(t *testing.T, program, want string) {
	t.Helper()
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return nil, fmt.Errorf("see %s", manual.Page(inactiveSection))
	})
	info := exec.CommandContext(t.Context(), program, "info")
	info.Env = append(info.Environ(), "ORCH_HOST=unix://"+clitest.ServeLocal(t, mux))
	out, _ := info.CombinedOutput() // the status is 1
	if !strings.Contains(string(out), "see "+want+"\n") {
		t.Errorf("want the page %s in:\n%s", want, out)
	}
}

// The program names a page that the user has, also in the message of a node.
func TestNamedPages(t *testing.T) {
	need.Program(t, "make")
	const fork = "https://forge.example/me/fork"
	for _, c := range []struct{ name, repository, wantText, wantURL string }{
		{"not published", "", inactiveSection + " in orch's source", "https://github.com/orch-dev/orch/blob/main/" + inactiveSection},
		{"published", fork, fork + "/blob/main/" + inactiveSection, fork + "/blob/main/" + inactiveSection},
	} {
		t.Run(c.name, func(t *testing.T) {
			program := buildOrch(t, c.repository)
			mux := rpc.NewMux()
			rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
				return &api.Info{Inactive: "its address is gone: restore the address"}, nil
			})
			t.Setenv("HOME", t.TempDir())
			t.Setenv("ORCH_HOST", "unix://"+clitest.ServeLocal(t, mux))
			checkDoctor(t, program, c.wantText, c.wantURL)
			checkError(t, program, c.wantText)

			// A minimal system keeps only the copyright.
			installed := filepath.Join(program, "../../share/doc/orch")
			runScript(t, "mkdir -p "+installed+"/docs; touch "+installed+"/copyright", nil)
			checkDoctor(t, program, c.wantText, c.wantURL)

			runScript(t, "touch "+installed+"/docs/on-call.md", nil)
			checkDoctor(t, program, installed+"/"+inactiveSection, c.wantURL)
			checkError(t, program, installed+"/"+inactiveSection)

			unpacked := filepath.Join(program, "../share/doc/orch")
			runScript(t, "install -D /dev/null "+unpacked+"/docs/on-call.md", nil)
			checkDoctor(t, program, unpacked+"/"+inactiveSection, c.wantURL)
		})
	}
}
