package faults

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/planted"
)

const plantedVariable = "ORCH_DELIBERATE"

var foundMistake = regexp.MustCompile(`waited \S+ for equal blocks at \d+|has lost \d+ of \d+ acknowledged rows`)

// TestPlantedMistakes tests the tests. Each patch in testdata puts a mistake into the marks, and TestScatteredWrites
// has to find it. Without ORCH_DELIBERATE, the test checks only that the patches still apply.
func TestPlantedMistakes(t *testing.T) {
	t.Parallel()
	patches, err := filepath.Glob("testdata/*.patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("no patches: %v", err)
	}
	for _, patch := range patches {
		t.Run(strings.TrimSuffix(filepath.Base(patch), ".patch"), func(t *testing.T) {
			t.Parallel()
			overlay, err := json.Marshal(struct{ Replace map[string]string }{planted.Apply(t, "../../..", patch)})
			if os.Getenv(plantedVariable) == "" {
				return
			}
			list := filepath.Join(t.TempDir(), "overlay.json")
			if err == nil {
				err = os.WriteFile(list, overlay, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command("go", "test", "-overlay", list, "-vet=off", "-count=1", "-v", "-timeout", "20m", "-run", "^TestScatteredWrites$", ".")
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, scratchVariable+"=") })
			out, _ := cmd.CombinedOutput() // it says what has failed
			found := foundMistake.Find(out)
			if found == nil {
				t.Fatalf("the mistake is not found:\n%s", out)
			}
			t.Logf("after %d faults: %s", strings.Count(string(out), "survived in")+1, found)
		})
	}
}
