// Package atomicfile replaces files as a whole, on every system: readers see the old content or the new one.
// The libraries for that always wait for the disk, which the fence must not, and renameio does not build for Windows.
package atomicfile

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Options say how a file is replaced. The zero value does not wait for the disk.
type Options struct {
	Sync     bool   // the content reaches the disk first, so a power cut leaves the old file or the new one
	SyncDir  bool   // so does the new name, so a power cut leaves the new file; not on Windows
	KeepMode bool   // the new file gets the permissions of the old one
	TempDir  string // for the unfinished file, whose name starts with a dot; empty: the file's directory
}

// Write replaces a file. After an error, the file is as before, unless only SyncDir has failed. Only the owner can
// read the new file; on Windows, it gets the permissions of its directory.
func Write(name string, data []byte, o Options) error {
	return Stream(name, o, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Stream is Write for the content that fill writes.
func Stream(name string, o Options, fill func(io.Writer) error) error {
	f, err := os.CreateTemp(cmp.Or(o.TempDir, filepath.Dir(name)), ".new-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	err = fill(f)
	if o.KeepMode {
		if old, missing := os.Lstat(name); missing == nil && old.Mode().IsRegular() {
			err = errors.Join(err, f.Chmod(old.Mode().Perm()))
		}
	}
	if o.Sync {
		err = errors.Join(err, f.Sync())
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), name); err != nil || !o.SyncDir {
		return err
	}
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
