// Package logfiles keeps the log of a container beyond its removal, and reads it. It keeps the engine's own files by
// hard links, so a log of any size costs neither time nor more disk space.
//
// A kept log is a directory on the engine's disk, with the files under the engine's names.
package logfiles

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// cutMark is an empty file in a log whose beginning is gone.
const cutMark = "cut"

// leastRest is the smallest rest of a log that Trim leaves, in bytes.
const leastRest = 1 << 20

// file is one file of a log.
type file struct {
	path   string
	json   bool // written by the driver json-file; otherwise by the driver local
	age    int  // 0 for the newest file, 1 for the one that was rotated last
	packed bool // with gzip
}

// fileName matches the files of the drivers json-file and local, and the engine's cache for other drivers.
var fileName = regexp.MustCompile(`^(?:[0-9a-f]+(-json)|container|container-cached)\.log(?:\.(\d+))?(\.gz)?$`)

// list returns the log files in some directories, the newest first. A missing directory has none.
func list(dirs ...string) (files []file) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			if name := fileName.FindStringSubmatch(entry.Name()); name != nil && entry.Type().IsRegular() {
				age, _ := strconv.Atoi(name[2])
				files = append(files, file{path: filepath.Join(dir, entry.Name()), json: name[1] != "", age: age, packed: name[3] != ""})
			}
		}
	}
	// A crash during a compression leaves both versions of a file. The plain one is complete, and sorts first.
	slices.SortFunc(files, func(a, b file) int { return cmp.Or(cmp.Compare(a.age, b.age), strings.Compare(a.path, b.path)) })
	return slices.CompactFunc(files, func(a, b file) bool { return a.age == b.age })
}

// Keep creates the kept log dir from the engine's directory of a container. It does nothing if dir exists, or if the
// container's log driver writes no files. After an error, dir does not exist.
func Keep(container, dir string) error {
	files := list(container, filepath.Join(container, "local-logs"))
	if _, err := os.Stat(dir); err == nil || len(files) == 0 {
		return nil
	}
	partial := dir + ".partial"
	defer os.RemoveAll(partial)
	if err := os.MkdirAll(partial, 0o700); err != nil {
		return err
	}
	for _, f := range files {
		if err := os.Link(f.path, filepath.Join(partial, filepath.Base(f.path))); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return os.Rename(partial, dir)
}

// Size returns the bytes on the disk that the removal of a kept log would free.
func Size(dir string) (size int64) {
	for _, f := range list(dir) {
		size += f.ownSize()
	}
	return size
}

// ownSize returns the bytes that a file takes on the disk. It is 0 while the container has the file too.
func (f file) ownSize() int64 {
	var stat syscall.Stat_t
	if syscall.Stat(f.path, &stat) != nil || stat.Nlink > 1 {
		return 0
	}
	return stat.Blocks * 512
}

// Trim removes the oldest part of a kept log until its Size is at most limit. It removes the directory if only a
// small rest would stay.
func Trim(dir string, limit int64) error {
	if Size(dir) <= limit {
		return nil
	}
	if limit < leastRest || MarkCut(dir) != nil { // the disk may be full
		return os.RemoveAll(dir)
	}
	for _, f := range list(dir) {
		size := f.ownSize()
		if size > limit && f.keepEnd(limit) != nil {
			if err := os.Remove(f.path); err != nil {
				return err
			}
		}
		limit = max(0, limit-size)
	}
	if Size(dir) < leastRest/2 {
		return os.RemoveAll(dir)
	}
	return nil
}

// keepEnd turns the beginning of a file into a hole, so that at most limit bytes stay on the disk. Only plain JSON
// can be read from the middle.
func (f file) keepEnd(limit int64) error {
	const slack = 256 << 10 // for partly used blocks, and the file system's own
	if !f.json || f.packed || limit <= slack {
		return errors.ErrUnsupported
	}
	open, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer open.Close()
	info, err := open.Stat()
	if err != nil {
		return err
	}
	return unix.Fallocate(int(open.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, info.Size()-limit+slack)
}
