// Package localfiles packs and unpacks files of the user's machine, with the same rules for names as `docker cp`.
package localfiles

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/moby/go-archive"

	"github.com/orch-dev/orch/pkg/api"
)

// Pack returns an archive of a local path, and the task's directory in which to unpack it, so that
// the path becomes the given path of the task. follow: copy what a symbolic link refers to.
func Pack(name string, follow bool, to api.PathInfo) (dir string, content io.ReadCloser, err error) {
	name, err = localPath(name)
	if err != nil {
		return "", nil, err
	}
	from, err := archive.CopyInfoSourcePath(name, follow)
	if err != nil {
		return "", nil, err
	}
	packed, err := archive.TarResource(from)
	if err != nil {
		return "", nil, err
	}
	dir, renamed, err := archive.PrepareArchiveCopy(packed, from, archive.CopyInfo{Path: to.Path, Exists: to.Exists, IsDir: to.Dir})
	if err != nil {
		return "", nil, errors.Join(err, packed.Close())
	}
	return filepath.ToSlash(dir), &chained{renamed, packed}, nil
}

// chained closes two readers, of which one reads the other.
type chained struct {
	io.ReadCloser
	below io.Closer
}

func (c *chained) Close() error { return errors.Join(c.ReadCloser.Close(), c.below.Close()) }

// Unpack unpacks an archive of a task's path, so that it becomes a local path. asked is the path
// that the user gave, if from is what a symbolic link there refers to. owners: keep the numbers of users
// and groups. It returns the names that it leaves out, because this system cannot have such files.
func Unpack(content io.Reader, from api.PathInfo, asked, name string, owners bool) (omitted []string, err error) {
	name, err = localPath(name)
	if err != nil {
		return nil, err
	}
	to, err := archive.CopyInfoDestinationPath(name)
	if err != nil {
		return nil, err
	}
	source := archive.CopyInfo{Path: from.Path, Exists: true, IsDir: from.Dir}
	if _, source.RebaseName = archive.GetRebaseName(asked, from.Path); source.RebaseName != "" {
		_, base := archive.SplitPathDirEntry(from.Path)
		renamed := archive.RebaseArchiveEntries(content, base, source.RebaseName)
		defer renamed.Close()
		content = renamed
	}
	dir, renamed, err := archive.PrepareArchiveCopy(content, source, to)
	if err != nil {
		return nil, err
	}
	defer renamed.Close()
	return unpack(renamed, dir, owners)
}

// localPath makes a path absolute. A "/" or "/." at its end has a meaning and stays.
func localPath(name string) (string, error) {
	absolute, err := filepath.Abs(name)
	return archive.PreserveTrailingDotOrSeparator(absolute, name), err
}

// unpack unpacks an archive below a directory, and nowhere else: the archive's author may have put
// symbolic links into it that lead to other places.
func unpack(content io.Reader, dir string, owners bool) (omitted []string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	var dirs []*tar.Header
	for files := tar.NewReader(content); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return omitted, err
		}
		if windows && !windowsName(h.Name) {
			omitted = append(omitted, h.Name)
			continue
		}
		h.Name = filepath.Clean(h.Name)
		done, err := unpackOne(root, h, files)
		if err == nil && done && owners && !windows {
			err = root.Lchown(h.Name, h.Uid, h.Gid)
		}
		if err == nil && done && h.Typeflag == tar.TypeReg {
			err = setMode(root, h, owners)
		}
		if err != nil {
			return omitted, fmt.Errorf("write %s: %w", filepath.Join(dir, h.Name), err)
		}
		if !done {
			omitted = append(omitted, h.Name)
		}
		if h.Typeflag == tar.TypeDir {
			dirs = append(dirs, h)
		}
	}
	for _, h := range slices.Backward(dirs) { // last: files in them change their times, and they may be read-only
		if err := setMode(root, h, owners); err != nil {
			return omitted, err
		}
	}
	return omitted, nil
}

const windows = runtime.GOOS == "windows"

// windowsName reports whether a file on Windows can have the name of an archive's entry.
func windowsName(name string) bool {
	return !strings.ContainsAny(name, `\:*?"<>|`) && filepath.IsLocal(name) // NUL and COM1 are not local
}

// unpackOne creates one file. It returns false for files that only a system needs, such as devices.
func unpackOne(root *os.Root, h *tar.Header, content io.Reader) (done bool, err error) {
	old, err := root.Lstat(h.Name)
	exists := err == nil
	if h.Typeflag == tar.TypeDir {
		if exists && old.IsDir() {
			return true, nil
		}
		return true, root.Mkdir(h.Name, 0o700)
	}
	if !slices.Contains([]byte{tar.TypeReg, tar.TypeSymlink, tar.TypeLink}, h.Typeflag) {
		return false, nil
	}
	if exists && old.IsDir() {
		return true, errors.New("a directory of this name exists")
	}
	if exists {
		if err := root.Remove(h.Name); err != nil {
			return true, err
		}
	}
	switch h.Typeflag {
	case tar.TypeSymlink:
		if err = root.Symlink(h.Linkname, h.Name); err != nil && windows { // it needs a privilege there
			return false, nil
		}
		return true, err
	case tar.TypeLink:
		return true, root.Link(filepath.Clean(h.Linkname), h.Name)
	}
	f, err := root.OpenFile(h.Name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return true, err
	}
	_, err = io.Copy(f, content)
	return true, errors.Join(err, f.Close())
}

// setMode sets a file's permissions and time. Only files that keep their owner keep the right to run as
// that owner.
func setMode(root *os.Root, h *tar.Header, owners bool) error {
	mode := h.FileInfo().Mode() & (fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)
	if !owners {
		mode &= fs.ModePerm
	}
	return errors.Join(root.Chmod(h.Name, mode), root.Chtimes(h.Name, h.ModTime, h.ModTime))
}
