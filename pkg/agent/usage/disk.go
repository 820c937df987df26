// Package usage reads the load of this machine and of its containers from the kernel.
package usage

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Disk returns the space on the file system of a directory.
func Disk(path string) (api.DiskUsage, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return api.DiskUsage{}, fmt.Errorf("read the free space of %s: %w", path, err)
	}
	// Blocks that are reserved for root count neither as size nor as free, as in df.
	used, free := int64(fs.Blocks-fs.Bfree)*fs.Frsize, int64(fs.Bavail)*fs.Frsize
	return api.DiskUsage{Path: path, Size: used + free, Free: free}, nil
}
