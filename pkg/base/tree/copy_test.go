package tree

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/oddtree"
)

// An older restic restores a sparse file at its full size, which may not fit into the mirror that it came from.
func TestCopyMakesHoles(t *testing.T) {
	need.Program(t, "cp")
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	content := append(make([]byte, 8<<20), 'x')
	if err := os.WriteFile(filepath.Join(from, "sparse"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Copy(t.Context(), from, to); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(to, "sparse")); !bytes.Equal(got, content) {
		t.Errorf("the copy differs: %v", err)
	}
	if used, err := Usage(t.Context(), to); err != nil || used > 1<<20 {
		t.Errorf("the copy takes %d bytes: %v", used, err)
	}
}

func TestCopyKeepsEverything(t *testing.T) {
	need.Root(t)
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	must(t, oddtree.Make(from))
	must(t, Copy(t.Context(), from, to))
	if diff := cmp.Diff(describe(t, from), describe(t, to)); diff != "" {
		t.Errorf("the copy differs:\n%s", diff)
	}
}
