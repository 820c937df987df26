package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

// setUpSteps are shell commands that stand in for the steps of the demo's set-up.
type setUpSteps struct{ install, images, build string }

// runSetUp runs the demo's set-up in a repository that has only these steps. It returns when no step holds its output open.
func runSetUp(t *testing.T, steps setUpSteps) (output string, err error) {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{
		"Makefile":                "build:\n\t@./build.sh\n",
		"build.sh":                "#!/bin/sh\n" + steps.build,
		"packaging/deps.sh":       "#!/bin/sh\n" + steps.install,
		"examples/blog/images.sh": "#!/bin/sh\n" + steps.images,
	}
	for _, script := range []string{"examples/blog/setup.sh", "examples/blog/step.sh"} {
		text, err := os.ReadFile("../../" + script)
		if err != nil {
			t.Fatal(err)
		}
		files[script] = string(text)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", filepath.Join(dir, "examples/blog/setup.sh"))
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	printed, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		t.Fatalf("the set-up or one of its steps does not end:\n%s", printed)
	}
	return string(printed), err
}

// awaitFile is a shell command that waits for a file, and fails after more than two minutes.
func awaitFile(name string) string {
	return "timeout 130 sh -c 'until [ -e " + name + " ]; do sleep 0.05; done' || exit 1; "
}

func TestDemoSetUp(t *testing.T) {
	need.Root(t)
	need.Program(t, "make")
	t.Run("builds while it installs, and prints a line for each step", func(t *testing.T) {
		output, err := runSetUp(t, setUpSteps{
			install: "echo noise; touch installing; " + awaitFile("building"),
			build:   "echo noise >&2; touch building; " + awaitFile("installing"),
			images:  "echo noise",
		})
		if err != nil {
			t.Fatalf("%v:\n%s", err, output)
		}
		withoutTimes := regexp.MustCompile(` +\d+ s  `).ReplaceAllString(output, ": ")
		got := strings.Split(strings.TrimSpace(withoutTimes), "\n")[2:]
		slices.Sort(got)
		want := []string{"done: build the blog's images, without a registry", "done: compile orch", "done: install what a node needs, and start Docker"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("lines after the heading (-want +got):\n%s", diff)
		}
	})
	const fails, succeeds = "echo the cause >&2; exit 1", "echo noise"
	for step, steps := range map[string]setUpSteps{
		"install": {install: awaitFile("building") + fails, images: succeeds, build: "touch building; sleep 130"}, // the build must be ended
		"images":  {install: succeeds, images: fails, build: succeeds},
		"build":   {install: succeeds, images: succeeds, build: fails},
	} {
		t.Run("shows the log of "+step, func(t *testing.T) {
			output, err := runSetUp(t, steps)
			if err == nil {
				t.Errorf("the set-up has succeeded:\n%s", output)
			}
			want := []string{"FAILED ...", "the cause", `demo: the step "` + step + `" has failed: ...`}
			if absent := missing(want, output); absent != "" {
				t.Errorf("%q is not printed:\n%s", absent, output)
			}
			if strings.Contains(output, "noise") {
				t.Errorf("the log of a step that has succeeded is printed:\n%s", output)
			}
		})
	}
}
