package stores

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/debian"
	"github.com/orch-dev/orch/tests/need"
)

// ubuntus is the version of Ubuntu 24.04. It is built from its source, because no release of Debian has it.
const ubuntus = "github.com/restic/restic@v0.16.4"

// TestEveryRestic is make test-restics. It adds the restic of Debian 12, 13 and testing, and Ubuntu's, to the programs
// in ORCH_RESTICS.
func TestEveryRestic(t *testing.T) {
	need.Root(t)
	if os.Getenv("ORCH_EVERY_RESTIC") == "" {
		t.Skip("make test-restics runs this test")
	}
	programs := filepath.SplitList(os.Getenv("ORCH_RESTICS"))
	for _, suite := range []string{"bookworm", "trixie", "forky"} {
		a := debian.Archive{Suite: suite, Dir: t.TempDir()}
		if err := errors.Join(a.Update(t.Context()), a.Unpack(t.Context(), []string{"restic"})); err != nil {
			t.Fatal(err)
		}
		programs = append(programs, a.Root()+"/usr/bin/restic")
	}
	programs = append(programs, buildRestic(t, ubuntus))
	t.Setenv("ORCH_RESTICS", strings.Join(programs, ":"))
	for _, args := range [][]string{{"../../pkg/storage/backups/restic"}, {"../../pkg/storage/backups/work", "-run", "^TestBackupKeepsFiles$"}} {
		if out, err := exec.CommandContext(t.Context(), "go", append([]string{"test", "-count=1"}, args...)...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", args[0], err, out)
		}
	}
}

// buildRestic builds a version of restic inside its own module, because go install refuses its replace directive.
func buildRestic(t *testing.T, version string) string {
	var module struct{ Dir string }
	out, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", version).Output()
	if err := errors.Join(err, json.Unmarshal(out, &module)); err != nil {
		t.Fatalf("download %s: %v\n%s", version, err, out)
	}
	program := filepath.Join(t.TempDir(), "restic")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", module.Dir, "-o", program, "./cmd/restic").CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", version, err, out)
	}
	return program
}
