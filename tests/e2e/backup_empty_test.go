package e2e

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/lab"
)

// TestEmptyBackup follows a volume from no files to some, and back.
func TestEmptyBackup(t *testing.T) {
	t.Parallel()
	a := newArchive(t, lab.Options{Nodes: 1, Managers: 1})
	a.addS3(t)
	a.do(t, nil, "deploy", "-c", "empty.yaml", "new")
	doctor := func() string {
		out, _ := a.try(t, "doctor") // other checks may fail on this machine
		return out
	}
	a.do(t, []string{"(empty from n1", "is empty: the volume had no files"}, "volume", "backup", "new_uploads")
	a.do(t, []string{"can be restored, but it is empty"}, "volume", "verify", "new_uploads")
	a.do(t, []string{"its last backup is empty"}, "volume", "ls")
	a.do(t, []string{"the last backup of new_uploads is empty"}, "risks", "new")
	if out := doctor(); strings.Contains(out, "new_uploads") {
		t.Errorf("a new volume raises an alarm:\n%s", out)
	}

	photo := inside(t, a.cluster, a.mustServe(t, "new_blog")[0], "/uploads/photo")
	mustDo(t, os.WriteFile(photo, []byte("photo"), 0o600))
	mustDo(t, unix.Setxattr(photo, "user.\xff", nil, 0))
	a.do(t, nil, "volume", "backup", "new_uploads")
	says(t, doctor(), []string{"the last backup of new_uploads on n1: restic", "not UTF-8"})

	mustDo(t, os.Remove(photo))
	a.do(t, []string{"The last backup with files is of"}, "volume", "backup", "new_uploads")
	a.fail(t, []string{"its last backup is empty"}, "volume", "verify", "new_uploads")
	a.fail(t, []string{"an earlier one has files"}, "volume", "restore", "new_uploads")
	a.do(t, []string{"until files return"}, "volume", "backups", "new_uploads")
	advice := regexp.MustCompile("`orch (volume restore [^`]+)`").FindStringSubmatch(doctor())
	if advice == nil {
		t.Fatalf("no restore is advised:\n%s", doctor())
	}
	a.do(t, nil, append(strings.Fields(advice[1]), "--plan")...)

	mustDo(t, os.WriteFile(photo, []byte("another photo"), 0o600))
	await(t, patience, "a backup has the new file", func() error {
		if out := a.run(t, "n1", "volume", "ls"); strings.Contains(out, "empty") {
			return errors.New(out)
		}
		return nil
	})
}
