package blockdev

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// detach unmounts a directory in all mount namespaces. The file system ends when no process has it open any more.
//
// A new namespace gets a copy of each mount. A private copy misses the unmount, and keeps the file system for as long as
// the namespace lives. But the kernel removes all mounts on a directory that is deleted.
func detach(dir string) error {
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		return err
	}
	_ = replaceDir(dir) // most mounts have no copies, and the callers limit their wait for one
	return nil
}

// replaceDir replaces a directory by a new one with the same files, in one step. It fails if there is a subdirectory.
func replaceDir(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	spare := filepath.Join(filepath.Dir(dir), ".orch-"+filepath.Base(dir))
	removeFlatDir(spare) // after a crash
	if err := os.Mkdir(spare, 0o700); err != nil {
		return err
	}
	defer removeFlatDir(spare)
	if err := copyOwnerAndMode(spare, info); err != nil {
		return err
	}
	for _, f := range files {
		if err := os.Link(filepath.Join(dir, f.Name()), filepath.Join(spare, f.Name())); err != nil {
			return err
		}
	}
	return unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE)
}

func copyOwnerAndMode(path string, from fs.FileInfo) error {
	owner := from.Sys().(*syscall.Stat_t)
	if err := os.Chown(path, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	return os.Chmod(path, from.Mode())
}

// removeFlatDir removes a directory with its files, as far as it can. It never enters a subdirectory.
func removeFlatDir(dir string) {
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		_ = unix.Unlink(filepath.Join(dir, f.Name()))
	}
	_ = unix.Rmdir(dir)
}
