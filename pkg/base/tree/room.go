package tree

import (
	"context"
	"io/fs"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// maxReserve limits the space that CheckRoom keeps for the node's tasks: a twentieth of the file system.
const maxReserve = 1 << 30

// Usage returns the bytes that dir takes on its disk. Each hard link counts for its share of the file.
func Usage(ctx context.Context, dir string) (int64, error) {
	var sum float64
	err := walk(ctx, dir, func(e *entry) error {
		bytes := float64(e.stat.Blocks) * 512
		if !e.is(unix.S_IFDIR) && e.stat.Nlink > 1 {
			bytes /= float64(e.stat.Nlink)
		}
		sum += bytes
		return nil
	})
	return int64(sum + 0.5), err
}

// Free returns the bytes that ordinary users can still write to the file system of dir.
func Free(dir string) (int64, error) {
	free, _, err := Space(dir)
	return free, err
}

// Space is Free, and also returns the size of the file system. As in df, blocks that are reserved for root do not count.
func Space(dir string) (free, size int64, err error) {
	system, err := statfs(dir)
	used := int64(system.Blocks-system.Bfree) * system.Frsize
	free = int64(system.Bavail) * system.Frsize
	return free, used + free, err
}

// CheckRoom fails with api.CodeConflict unless the file system of dir has room for bytes and a reserve.
func CheckRoom(dir string, bytes int64) error {
	system, err := statfs(dir)
	if err != nil || bytes <= 0 {
		return err
	}
	free := int64(system.Bavail) * system.Frsize
	reserve := min(int64(system.Blocks)*system.Frsize/20, maxReserve)
	if bytes > free-reserve {
		return api.Errorf(api.CodeConflict,
			"not enough space in %s: the data needs %s, %s are free, and %s must stay free for other tasks; free some space, or choose another node",
			dir, units.BytesSize(float64(bytes)), units.BytesSize(float64(free)), units.BytesSize(float64(reserve)))
	}
	return nil
}

func statfs(dir string) (system unix.Statfs_t, err error) {
	if err := unix.Statfs(dir, &system); err != nil {
		return system, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return system, nil
}
