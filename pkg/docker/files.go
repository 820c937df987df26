package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// A task's secrets and configs are files in a tmpfs of the task, named by their index in
// the spec, and mounted read-only into the container. They exist only in memory and vanish
// with the mount. A secret that is a variable is not mounted: see addSecretVariables.

func (c *Config) filesDir(id api.TaskID) string { return filepath.Join(c.taskDir(id), "files") }

func (c *Config) filePath(id api.TaskID, n int) string {
	return filepath.Join(c.filesDir(id), strconv.Itoa(n))
}

// PlaceFiles creates the secrets and configs of a task before its start. The sandbox must be running.
// contents has one entry for each of Spec.Files, in the same order.
func (e *Engine) PlaceFiles(ctx context.Context, t *api.Task, contents [][]byte) error {
	op := "place the files of " + t.Name()
	if len(contents) != len(t.Spec.Files) {
		return fmt.Errorf("%s: got %d contents for %d files", op, len(contents), len(t.Spec.Files))
	}
	if len(contents) == 0 {
		return nil
	}
	if err := e.RemoveFiles(t.ID); err != nil { // left by an interrupted attempt
		return err
	}
	owners, err := e.ownersOf(ctx, t)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	dir := e.cfg.filesDir(t.ID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := mountMemory(dir, contents); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	for i, ref := range t.Spec.Files {
		if err := writeRef(e.cfg.filePath(t.ID, i), ref, contents[i], owners); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", op, err), e.RemoveFiles(t.ID))
		}
	}
	return nil
}

// tmpfsSize returns the bytes that a tmpfs needs for the contents. Each file takes whole pages, which have 4, 16 or 64 KB on arm64.
func tmpfsSize(contents [][]byte, page int) int {
	size := page
	for _, c := range contents {
		size += (len(c)/page + 1) * page
	}
	return size
}

// mountMemory mounts a tmpfs that is just large enough for the contents.
func mountMemory(dir string, contents [][]byte) error {
	size := tmpfsSize(contents, os.Getpagesize())
	options := fmt.Sprintf("size=%d,nr_inodes=%d,mode=0700", size, len(contents)+2)
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	err := unix.Mount("orch", dir, "tmpfs", flags, options+",noswap")
	if errors.Is(err, unix.EINVAL) { // noswap needs Linux 6.4
		err = unix.Mount("orch", dir, "tmpfs", flags, options)
	}
	if err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
	}
	return nil
}

func writeRef(path string, ref api.FileRef, content []byte, owners owners) error {
	if err := os.WriteFile(path, content, 0o600); err != nil || ref.IsVariable() {
		return err
	}
	// Chown first: it clears bits of the mode.
	return errors.Join(owners.chown(path, ref.UID, ref.GID), os.Chmod(path, fs.FileMode(ref.Mode)))
}

// RemoveFiles removes a task's secrets and configs from the node. A running task keeps the
// files that it has open.
func (e *Engine) RemoveFiles(id api.TaskID) error {
	unlock, _ := e.standIns.Lock(context.Background(), string(id)) // fails only when its context ends
	defer unlock()
	dir := e.cfg.filesDir(id)
	for {
		err := unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) { // nothing is mounted
			break
		}
		if err != nil {
			return fmt.Errorf("remove the files of task %s: unmount %s: %w", id, dir, err)
		}
	}
	if err := os.RemoveAll(dir); err != nil { // a killed daemon may have left the stand-ins of openFiles
		return fmt.Errorf("remove the files of task %s: %w", id, err)
	}
	return nil
}

// tasksWithFiles returns the tasks that have secrets or configs on this node.
func (e *Engine) tasksWithFiles() ([]api.TaskID, error) {
	found, err := filepath.Glob(filepath.Join(e.cfg.tasksDir(), "*", "files"))
	if err != nil {
		return nil, err // only for a bad pattern
	}
	var ids []api.TaskID
	for _, dir := range found {
		ids = append(ids, api.TaskID(filepath.Base(filepath.Dir(dir))))
	}
	return ids, nil
}

// sweepFiles removes the secrets and configs of all tasks of this node.
func (e *Engine) sweepFiles() error {
	ids, err := e.tasksWithFiles()
	errs := []error{err}
	for _, id := range ids {
		errs = append(errs, e.RemoveFiles(id))
	}
	return errors.Join(errs...)
}
