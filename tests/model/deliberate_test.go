package model

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/planted"
)

// root is the repository.
const root = "../.."

// TestDeliberateFaults tests the model. Each patch in testdata/faults puts a fault into the product, and the model has to
// catch it: by the drill that the patch names, or else by some day. That drill or day must pass without the patch.
// `make test-all` checks only that the patches still apply, and that their drills exist.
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
			patched, title := planted.Apply(t, root, patch), headerOf(t, patch, "Drill")
			if title != "" && !slices.ContainsFunc(allDrills(), func(d drill) bool { return d.title() == title }) {
				t.Fatalf("there is no drill %q", title)
			}
			switch {
			case sound == "":
			case title == "":
				catchByDays(t, sound, buildModel(t, patched), daysToCatch(patch))
			default:
				catchByDrill(t, sound, buildModel(t, patched), title, invariant(headerOf(t, patch, "Breaks")))
			}
		})
	}
}

// headerOf returns the value of a patch's line "KEY: VALUE", or "".
func headerOf(t *testing.T, patch, key string) string {
	text, err := os.ReadFile(patch)
	check(t, err)
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, key+": "); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// daysToCatch returns the days that the model gets for one deliberate fault.
func daysToCatch(patch string) string {
	first := 1
	if strings.HasPrefix(filepath.Base(patch), "mirror-") {
		first += mirrorSeeds
	}
	return fmt.Sprint(first, "-", first+399)
}

var (
	failure      = regexp.MustCompile(seedVariable + `=(\d+) breaks "([^"]+)".*`)
	drillFailure = regexp.MustCompile(`it breaks "([^"]+)".*`)
)

// catchByDays expects that one of the days fails with the faulty program, and passes with the sound one.
func catchByDays(t *testing.T, sound, faulty, seeds string) {
	found := failure.FindStringSubmatch(runDays(faulty, seeds))
	if found == nil {
		t.Fatalf("the days %s pass", seeds)
	}
	seed, broken := found[1], invariant(found[2])
	t.Log(found[0])
	if broken == soundModel {
		t.Errorf("the patch breaks the model, not a promise")
	}
	if control := runDays(sound, seed+"-"+seed); failure.MatchString(control) {
		t.Errorf("that day also fails without the patch:\n%s", control)
	}
}

// catchByDrill expects that a drill breaks one promise with the faulty program, and passes with the sound one.
func catchByDrill(t *testing.T, sound, faulty, title string, wanted invariant) {
	out, _ := runDrill(faulty, title) // the output says whether a promise is broken
	found := drillFailure.FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("the drill %q breaks no promise:\n%s", title, out)
	}
	t.Log(found[0])
	if invariant(found[1]) != wanted {
		t.Errorf("it was to break %q", wanted)
	}
	if control, err := runDrill(sound, title); err != nil {
		t.Errorf("that drill also fails without the patch:\n%s", control)
	}
}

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

// runDrill returns the output of one drill, and an error if it fails.
func runDrill(program, title string) (string, error) {
	cmd := exec.Command(program, "-test.run", "^TestModel$/^drills$/^"+regexp.QuoteMeta(title)+"$")
	cmd.Dir, cmd.Env = filepath.Join(root, "cmd", "orch"), append(os.Environ(), drillVariable+"=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
