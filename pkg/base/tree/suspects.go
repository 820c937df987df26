package tree

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// rsync skips a file whose size and mtime are equal on both sides, although its content may differ. So the sender
// first lists the suspects: the files that may have changed since the previous copy. The receiver gives its copies
// of these files another mtime. On the wire each path ends with a zero byte, and an empty path ends the list.

// maxPlaces limits the directories in a Baseline, and so its memory to about 2 MiB.
const maxPlaces = 100_000

// Baseline describes the previous copy of a tree. With the zero Baseline all files are compared.
type Baseline struct {
	// Since is from a Flush before the previous copy.
	Since time.Time
	// places has a hash of the path and inode of directories. Renaming a directory leaves the ctimes of its files
	// alone. So all files are suspects in a directory that may have been renamed and is not known at its path.
	places map[uint64]struct{}
}

var placeSeed = maphash.MakeSeed()

func (e *entry) place() uint64 { return maphash.String(placeSeed, e.path()) ^ e.stat.Ino }

// survey is what the sender learns while it lists the suspects.
type survey struct {
	places map[uint64]struct{}
	holes  bool     // a suspect has holes
	large  []string // suspects to patch
}

func listSuspects(ctx context.Context, dir string, previous Baseline, to *bufio.Writer) (survey, error) {
	found := survey{places: map[uint64]struct{}{}}
	device, trusted, err := trustCtimes(dir, previous.Since)
	if err != nil {
		return found, err
	}
	err = walk(ctx, dir, func(e *entry) error {
		e.suspect = !trusted || previous.Since.IsZero() || e.stat.Dev != device || e.parent != nil && e.parent.suspect
		changed := e.changedAfter(previous.Since)
		if e.is(unix.S_IFDIR) {
			place := e.place()
			if _, known := previous.places[place]; !known && changed && e.parent != nil && e.parent.changedAfter(previous.Since) {
				e.suspect = true
			}
			if len(found.places) < maxPlaces {
				found.places[place] = struct{}{}
			}
			return nil
		}
		if !changed && !e.suspect {
			return nil
		}
		found.holes = found.holes || e.is(unix.S_IFREG) && e.stat.Size-e.stat.Blocks*512 >= 4096
		if e.is(unix.S_IFREG) && e.stat.Size >= minPatchSize && !previous.Since.IsZero() && len(found.large) < maxPatches {
			found.large = append(found.large, e.path())
		}
		_, err := to.WriteString(e.path() + "\x00")
		return err
	})
	if err != nil {
		return found, err
	}
	return found, to.WriteByte(0)
}

// eachPath reads a list of paths in dir.
func eachPath(dir string, from *bufio.Reader, visit func(root *os.Root, path string) error) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for {
		path, err := from.ReadSlice(0)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return fmt.Errorf("the path %.100q... is too long", path)
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil || len(path) == 1:
			return err
		}
		if err := visit(root, string(path[:len(path)-1])); err != nil {
			return err
		}
	}
}

// distrust makes rsync compare a suspect.
func distrust(root *os.Root, path string) error {
	info, err := root.Lstat(path)
	switch {
	case err != nil || info.IsDir(): // rsync finds no file there either
		return nil
	case info.Mode().IsRegular() && info.Sys().(*syscall.Stat_t).Nlink == 1:
		return root.Chtimes(path, time.Time{}, time.Now())
	}
	// The original may no longer be a hard link. An update in place would also change the other names.
	return root.Remove(path)
}
