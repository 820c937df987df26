package logfiles

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Rotated reports whether the engine's rotation has deleted the beginning of a container's log, and returns the time
// of the oldest entry that is left. container is the engine's directory, maxFiles the option max-file, and started the
// container's start. The rotation of a single file leaves no trace.
func Rotated(container string, maxFiles int, started time.Time) (oldest time.Time, cut bool) {
	files := list(container, filepath.Join(container, "local-logs"))
	if maxFiles < 2 || len(files) < maxFiles {
		return oldest, false
	}
	first := files[len(files)-1]
	if first.existedAt(started) { // the files are full for the first time
		return oldest, false
	}
	open, err := os.Open(first.path)
	if err != nil {
		return oldest, false
	}
	defer open.Close()
	_ = openFile{first, open}.scan(context.Background(), func(r record) error {
		oldest = r.at
		return errors.New("the first entry is enough")
	})
	return oldest, !oldest.IsZero()
}

// existedAt reports whether the file system knows that the file was created before a time.
func (f file) existedAt(at time.Time) bool {
	var stat unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, f.path, 0, unix.STATX_BTIME, &stat) != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return false
	}
	return !time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)).After(at)
}

// MarkCut records that a kept log lacks its beginning.
func MarkCut(dir string) error { return os.WriteFile(filepath.Join(dir, cutMark), nil, 0o600) }
