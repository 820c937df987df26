//go:build unix

package images

import "golang.org/x/sys/unix"

// freeSpace returns the bytes that this user can still write to the disk of dir.
func freeSpace(dir string) (int64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(dir, &disk)
	return int64(disk.Bavail * uint64(disk.Bsize)), err
}
