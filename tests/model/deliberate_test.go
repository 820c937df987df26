package model

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/planted"
)

// root is the repository.
const root = "../.."

// daysToCatch returns the days that the model gets for one deliberate fault.
func daysToCatch(patch string) string {
	first := 1
	if strings.HasPrefix(filepath.Base(patch), "mirror-") {
		first += mirrorSeeds
	}
	return fmt.Sprint(first, "-", first+399)
}

// TestDeliberateFaults tests the model. Each patch in testdata/faults puts a fault into the product, and some day has to
// break by it: a day that passes without the patch. `make test-all` checks only that the patches still apply.
func TestDeliberateFaults(t *testing.T) {
	patches, err := filepath.Glob("testdata/faults/*.patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("no patches: %v", err)
	}
	var sound string
	if os.Getenv("ORCH_DELIBERATE") != "" {
		sound = buildModel(t, nil)
	}
	for _, patch := range patches {
		t.Run(strings.TrimSuffix(filepath.Base(patch), ".patch"), func(t *testing.T) {
			patched := planted.Apply(t, root, patch)
			if sound == "" {
				return
			}
			found := failure.FindStringSubmatch(runDays(buildModel(t, patched), daysToCatch(patch)))
			if found == nil {
				t.Fatalf("the days %s pass", daysToCatch(patch))
			}
			seed, broken := found[1], invariant(found[2])
			t.Log(found[0])
			if broken == soundModel {
				t.Errorf("the patch breaks the model, not a promise")
			}
			if control := runDays(sound, seed+"-"+seed); failure.MatchString(control) {
				t.Errorf("that day also fails without the patch:\n%s", control)
			}
		})
	}
}

var failure = regexp.MustCompile(seedVariable + `=(\d+) breaks "([^"]+)".*`)

// buildModel compiles TestModel with some files replaced, and returns the program. It has the flags of tests/tiers, so
// that both share Go's build cache.
func buildModel(t *testing.T, replaced map[string]string) string {
	lockstep, err := os.ReadFile(goCommand(t, "run", "./tests/model/lockstep"))
	check(t, err)
	overlay := struct{ Replace map[string]string }{replaced}
	check(t, json.Unmarshal(lockstep, &overlay))
	merged, err := json.Marshal(overlay)
	check(t, err)
	list, program := filepath.Join(t.TempDir(), "overlay.json"), filepath.Join(t.TempDir(), "model")
	check(t, os.WriteFile(list, merged, 0o600))
	goCommand(t, "test", "-overlay", list, "-gcflags=all=-dwarf=false", "-vet=off", "-c", "-o", program, "./cmd/orch")
	return program
}

func goCommand(t *testing.T, args ...string) string {
	var messages strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = root, &messages
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &messages)
	}
	return strings.TrimSpace(string(out))
}

// runDays returns the output of days, up to the first that fails.
func runDays(program, seeds string) string {
	cmd := exec.Command(program, "-test.run", "^TestModel$", "-test.failfast")
	cmd.Dir, cmd.Env = filepath.Join(root, "cmd", "orch"), append(os.Environ(), seedsVariable+"="+seeds)
	out, _ := cmd.CombinedOutput() // it says whether a day has failed
	return string(out)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
