package tree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/priority"
)

const (
	// jailRoot is covered with the jail's root, in the jail's own mount namespace. It never has a volume.
	jailRoot = "/sys"
	// jailed is the tree's path in the jail.
	jailed = "/volume"
)

// systemPaths have the machine's programs and libraries.
var systemPaths = []string{"/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/ld.so.cache"}

// runJailed runs a command that sees only dir and the machine's programs, and has no network. No path and no symbolic
// link leads anywhere else, whether it comes from a peer or from a container. The command's children end with it.
func runJailed(cmd *exec.Cmd, dir string, writable bool, level priority.Level) error {
	cmd.Dir = "/"
	cmd.Env = append(cmd.Env, "PATH=/usr/bin:/bin")
	cmd.SysProcAttr.Chroot = "." // see buildJail
	cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWPID | unix.CLONE_NEWNET
	return onOwnThread(func() error {
		if err := buildJail(dir, writable); err != nil {
			return fmt.Errorf("confine %s to %s: %w", cmd.Args[0], dir, err)
		}
		return run(cmd, level)
	})
}

// onOwnThread runs fn on a thread that ends afterwards.
func onOwnThread(fn func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			result <- fn()
			return
		}
		// The main thread cannot end, and /proc/self shows its namespaces.
		defer runtime.UnlockOSThread()
		result <- onOwnThread(fn)
	}()
	return <-result
}

// buildJail moves the calling thread to a new mount namespace, fills jailRoot, and makes that the working directory.
func buildJail(dir string, writable bool) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("keep new mounts from the machine: %w", err)
	}
	if err := unix.Mount("jail", jailRoot, "tmpfs", 0, "size=64k"); err != nil {
		return fmt.Errorf("mount a tmpfs: %w", err)
	}
	for _, path := range systemPaths {
		if err := bind(path, path, unix.MS_RDONLY|unix.MS_NODEV); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	flags := uintptr(unix.MS_NODEV | unix.MS_NOEXEC)
	if !writable {
		flags |= unix.MS_RDONLY
	}
	if err := errors.Join(bind(os.DevNull, os.DevNull, unix.MS_RDONLY), bind(dir, jailed, flags)); err != nil {
		return err
	}
	if err := unix.Mount("", jailRoot, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		return err
	}
	if err := unix.Chdir(jailRoot); err != nil {
		return err
	}
	return dropOtherMounts()
}

// dropOtherMounts leaves only the working directory's mounts in the thread's namespace. A copy of any other mount would
// keep its file system in use after an unmount, and a mirror cannot change its node until then.
func dropOtherMounts() error {
	err := unix.PivotRoot(".", ".")
	if errors.Is(err, unix.EINVAL) { // the root is an initramfs; the unmounts of shared mounts still arrive
		return nil
	}
	if err != nil {
		return fmt.Errorf("change the root: %w", err)
	}
	return os.NewSyscallError("unmount the machine's root", unix.Unmount(".", unix.MNT_DETACH))
}

// bind shows a file or directory at a path of the jail.
func bind(source, path string, flags uintptr) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	target := jailRoot + path
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else if err = os.MkdirAll(filepath.Dir(target), 0o755); err == nil {
		// A fork elsewhere in the daemon could inherit an open file, which would keep the root writable.
		err = unix.Mknod(target, unix.S_IFREG|0o644, 0)
	}
	if err == nil {
		err = unix.Mount(source, target, "", unix.MS_BIND, "")
	}
	if err == nil {
		err = unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_NOSUID|flags, "")
	}
	if err != nil {
		return fmt.Errorf("mount %s: %w", source, err)
	}
	return nil
}
