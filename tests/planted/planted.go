// Package planted puts a fault into a copy of the product's source, so that a test can show that it finds the fault.
package planted

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

var patchedFile = regexp.MustCompile(`(?m)^\+\+\+ b/(\S+)`)

// Apply patches copies of the files below root. It returns their paths by those of the originals, for go's -overlay.
func Apply(t *testing.T, root, patch string) map[string]string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(patch)
	check(err)
	dir, copies := t.TempDir(), map[string]string{}
	for _, name := range patchedFile.FindAllStringSubmatch(string(text), -1) {
		original, err := filepath.Abs(filepath.Join(root, name[1]))
		check(err)
		content, err := os.ReadFile(original)
		check(err)
		copies[original] = filepath.Join(dir, name[1])
		check(os.MkdirAll(filepath.Dir(copies[original]), 0o700))
		check(os.WriteFile(copies[original], content, 0o600))
	}
	apply := exec.Command(need.Program(t, "git"), "apply")
	apply.Dir, apply.Stdin = dir, strings.NewReader(string(text))
	apply.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(dir))
	if out, err := apply.CombinedOutput(); err != nil {
		t.Fatalf("%s does not apply any more: make the same fault in today's code\n%s", patch, out)
	}
	return copies
}
