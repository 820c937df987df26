package restic

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/stores"
)

// retriesMissing is a restic that keeps retrying a missing snapshot, as version 0.16 does.
const retriesMissing = `#!/bin/sh
case "$*" in *aaaaaaaaaaaa*)
	echo 'Load(<snapshot/aaaaaaaaaa>, 0, 0) returned error, retrying after 552ms: open /snapshots/aaaa: no such file or directory' >&2
	exec sleep 600 ;;
esac
exec %s "$@"
`

// In make test-restics, TestBackends shows the same with the real 0.16.
func TestMissingSnapshot(t *testing.T) {
	t.Parallel()
	program, gone := filepath.Join(t.TempDir(), "restic"), strings.Repeat("a", 64)
	must(t, os.WriteFile(program, fmt.Appendf(nil, retriesMissing, stores.Restic(t)), 0o755))
	r := open(t, stores.Directory(t), Options{Program: program})
	saved, err := r.BackupDir(t.Context(), dataDir(t, nil), Backup{Parent: gone})
	must(t, err)
	_, err = r.Snapshot(t.Context(), gone)
	fails(t, err, ErrNoSnapshot, "")
	must(t, r.Forget(t.Context(), gone, saved.ID))
	if left, err := r.Snapshots(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("snapshots %v, %v", left, err)
	}
}
