package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

// addNamespace creates a named network namespace, like the ip command.
func addNamespace(path string) error {
	if err := makeNamespaceDirectory(filepath.Dir(path)); err != nil {
		return fmt.Errorf("create directory of network namespaces: %w", err)
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("create network namespace: %w", err)
	}
	file.Close()

	// Do returns the thread to this namespace after it has entered the new one.
	const own = "/proc/thread-self/ns/net"
	err = netdev.Do(own, func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return unix.Mount(own, path, "none", unix.MS_BIND, "")
	})
	if err != nil {
		return errors.Join(fmt.Errorf("create network namespace %s: %w", path, err), os.Remove(path))
	}
	return nil
}

// makeNamespaceDirectory creates the directory and makes it a shared mount point. The ip command does the
// same with its first namespace. If that came later, it would hide the lab's mounts, which could then
// never be removed.
func makeNamespaceDirectory(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	share := func() error { return unix.Mount("", dir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	err := share()
	if errors.Is(err, unix.EINVAL) { // not a mount point yet
		if err = unix.Mount(dir, dir, "none", unix.MS_BIND|unix.MS_REC, ""); err == nil {
			err = share()
		}
	}
	return err
}

// removeNamespace removes a namespace's name. The namespace itself ends with its last process.
func removeNamespace(path string) error {
	for unix.Unmount(path, unix.MNT_DETACH) == nil { // until it is not mounted
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove network namespace: %w", err)
	}
	return nil
}

// isNamespace reports whether path is a namespace. It may be an empty file after an interrupted
// addNamespace.
func isNamespace(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.NSFS_MAGIC
}

// sameNamespace reports whether two files are the same namespace.
func sameNamespace(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev && x.Ino == y.Ino
}

// mountBPF mounts the bpf file system for pinned programs, unless it is mounted.
func mountBPF() error {
	const path = "/sys/fs/bpf"
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return fmt.Errorf("look up %s: %w", path, err)
	}
	if fs.Type == unix.BPF_FS_MAGIC {
		return nil
	}
	if err := unix.Mount("bpf", path, "bpf", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", path, err)
	}
	return nil
}
