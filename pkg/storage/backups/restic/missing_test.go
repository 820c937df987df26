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

// Later backups refer to the lost file too, until the user follows the advice.
func TestDamagedRepository(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		access, dir := stores.Directory(t), dataDir(t, random(300<<10))
		r, impatient := open(t, access, Options{Program: program}), open(t, access, Options{Program: program, Patience: 2 * short})
		backUpAndRestore := func(by *Repo) error {
			saved, err := r.BackupDir(t.Context(), dir, Backup{})
			must(t, err)
			return by.Restore(t.Context(), saved.ID, t.TempDir(), Restore{Verify: true})
		}
		must(t, backUpAndRestore(r))
		packs, err := filepath.Glob(filepath.Join(access.Repository, "data", "*", "*"))
		must(t, err)
		for _, pack := range packs {
			if info, err := os.Stat(pack); err == nil && info.Size() > 100<<10 {
				must(t, os.Remove(pack))
			}
		}
		fails(t, backUpAndRestore(impatient), ErrDamaged, "`restic rebuild-index`")
		must(t, r.run(t.Context(), command{args: []string{"rebuild-index"}}))
		must(t, backUpAndRestore(r))
	})
}
