package tree

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Swap exchanges two directories in one atomic step, which is on disk when Swap returns.
func Swap(a, b string) error {
	if err := exchange(a, b); err != nil {
		return fmt.Errorf("exchange %s and %s: %w", a, b, err)
	}
	return errors.Join(SyncName(a), SyncName(b))
}

func exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}

// SyncName writes the directory that contains path to disk.
func SyncName(path string) error {
	parent, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer parent.Close()
	return parent.Sync()
}

// CheckSwap fails with api.CodeInvalid if Swap cannot exchange these directories with each other. It tries an
// exchange of temporary directories beside the first one.
func CheckSwap(first string, others ...string) error {
	var home unix.Stat_t
	if err := unix.Stat(filepath.Dir(first), &home); err != nil {
		return &fs.PathError{Op: "stat", Path: filepath.Dir(first), Err: err}
	}
	for _, dir := range append([]string{first}, others...) {
		var stat unix.Statx_t
		if err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &stat); err != nil {
			return &fs.PathError{Op: "stat", Path: dir, Err: err}
		}
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR || stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 || unix.Mkdev(stat.Dev_major, stat.Dev_minor) != home.Dev {
			return api.Errorf(api.CodeInvalid, "%s is a symbolic link, a mount point or on a file system of its own; make it an ordinary directory", dir)
		}
	}
	trial, err := os.MkdirTemp(filepath.Dir(first), "orch-trial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(trial)
	if err := errors.Join(os.Mkdir(trial+"/a", 0o700), os.Mkdir(trial+"/b", 0o700)); err != nil {
		return err
	}
	if err := exchange(trial+"/a", trial+"/b"); err != nil {
		return api.Errorf(api.CodeInvalid, "the file system of %s cannot exchange directories (%v); use a node with ext4, XFS or btrfs", first, err)
	}
	return nil
}

// Inode returns the number that identifies a directory on its file system, also after a Swap.
func Inode(dir string) (uint64, error) {
	var stat unix.Stat_t
	if err := unix.Lstat(dir, &stat); err != nil {
		return 0, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	return stat.Ino, nil
}

// Empty reports whether a directory has no entries.
func Empty(dir string) (bool, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err = f.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}
