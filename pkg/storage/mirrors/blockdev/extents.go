package blockdev

import (
	"context"
	"io/fs"
	"math"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// span is the bytes of a file or a device from one offset up to another.
type span struct{ from, to int64 }

func (s span) overlaps(other span) bool { return s.from < other.to && other.from < s.to }

// extentMap is struct fiemap of linux/fiemap.h, with room for some extents.
type extentMap struct {
	start, length          uint64
	_, mapped, capacity, _ uint32
	extents                [512]struct {
		logical, physical, length uint64
		_                         [32]byte
	}
}

const ioctlFiemap = 0xc020660b

// eachExtent visits the allocated parts of a file's first size bytes, in order.
func eachExtent(f *os.File, size int64, visit func(inFile, onDevice span)) error {
	var m extentMap
	for next := int64(0); next < size; {
		m.start, m.length, m.capacity = uint64(next), uint64(size-next), uint32(len(m.extents))
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
			return os.NewSyscallError("list the file's extents", errno)
		}
		if m.mapped == 0 {
			break
		}
		for _, e := range m.extents[:m.mapped] {
			next = int64(e.logical + e.length)
			visit(span{int64(e.logical), next}, span{int64(e.physical), int64(e.physical + e.length)})
		}
	}
	return nil
}

// The limits of the names in a Damage, which must fit into a message.
const (
	mostFiles   = 3
	longestPath = 150
)

// filesAt returns the first files with blocks in some parts of the image, which is mounted at dir. The file system
// has no reverse map, so each file is asked. Files that cannot be asked are skipped.
func filesAt(ctx context.Context, dir string, wanted []span) (paths []string) {
	if len(wanted) == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	defer root.Close()
	_ = fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if ctx.Err() != nil || len(paths) == mostFiles {
			return fs.SkipAll
		}
		if isFile := err == nil && entry.Type().IsRegular(); isFile && hasBlocksIn(root, path, wanted) {
			paths = append(paths, path[:min(len(path), longestPath)])
		}
		return nil
	})
	return paths
}

func hasBlocksIn(root *os.Root, path string, wanted []span) (has bool) {
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	_ = eachExtent(f, math.MaxInt64, func(_, onDevice span) { has = has || slices.ContainsFunc(wanted, onDevice.overlaps) })
	return has
}
