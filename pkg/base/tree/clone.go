package tree

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/priority"
)

// CanClone reports whether the file system of dir has reflinks, as XFS and btrfs have. It does not change dir.
func CanClone(dir string) bool {
	var files [2]*os.File
	for i := range files {
		f, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
		if err != nil {
			return false
		}
		defer f.Close()
		files[i] = f
	}
	return unix.IoctlFileClone(int(files[0].Fd()), int(files[1].Fd())) == nil
}

// Copy makes to a copy of the directory or file from, and flushes it. To must be missing, and nothing may write to from meanwhile.
// Runs of zeros become holes, because an older restic fills those of a restored file.
func Copy(ctx context.Context, from, to string) error {
	if err := run(command(ctx, "cp", "--archive", "--sparse=always", "--no-target-directory", "--", from, to), priority.Urgent); err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}
	return Sync(filepath.Dir(to))
}

// Clone makes the directory to a copy of from that shares its blocks. To must be missing or empty, and nothing may
// write to from meanwhile. After an error the caller removes to.
//
// Clone is quick after a Flush, because the kernel first writes each file's dirty pages. It can fail in spite of
// CanClone: btrfs refuses a file with the attribute "no copy on write".
func Clone(ctx context.Context, from, to string) error {
	// The tasks that write to from are paused meanwhile.
	cp := command(ctx, "cp", "--archive", "--reflink=always", "--no-target-directory", "--", from, to)
	if err := run(cp, priority.Urgent); err != nil {
		return fmt.Errorf("clone %s: %w", from, err)
	}
	return nil
}
