package blockdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxMargin is the space that Reserve leaves free. A small disk keeps a sixteenth of its size.
	maxMargin = 256 << 20
	// Flags of chattr(1), from linux/fs.h.
	flagCompress, flagNoCOW = 0x4, 0x800000
)

// Reserve allocates the first size bytes of the image, and creates or extends it if necessary. So a full disk does not
// stop the volume. If the disk would keep too little free space, Reserve fails and allocates nothing.
//
// Reserve is safe while QEMU writes to the image, and only reads metadata if nothing is missing. It shortens a longer
// image only if the copy is neither whole nor in use. An image that QEMU does not have open keeps its modification time.
func (v *Volume) Reserve(size int64) error {
	if err := v.reserve(size); err != nil {
		return fmt.Errorf("reserve %d MiB for %s: %w", size>>20, v.image(), err)
	}
	return nil
}

func (v *Volume) reserve(size int64) error {
	if isCutShort := v.Size() < v.header().Size; isCutShort { // its old length would hide that
		if err := v.dropMarks(); err != nil {
			return err
		}
	}
	if v.Size() == 0 {
		if err := v.edit(imageName, avoidCopyOnWrite); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(v.image(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	before, err := f.Stat()
	if err != nil {
		return err
	}
	holes, err := findHoles(f, size)
	if err != nil {
		return err
	}
	inUse := isOpenInQEMU(f)
	length := size
	if before.Size() > size && (inUse || v.mayBeWhole()) {
		length = before.Size()
	}
	if len(holes) == 0 && length == before.Size() {
		return nil
	}
	err = v.allocate(f, holes, before.Size())
	if err == nil && length != before.Size() {
		err = f.Truncate(length)
	}
	if !inUse && before.Size() > 0 {
		// Even a failed allocation changes the modification time, and the marks would then no longer count.
		restoreErr := os.Chtimes(f.Name(), time.Time{}, before.ModTime())
		err = errors.Join(err, restoreErr)
	}
	if err != nil {
		return err
	}
	return f.Sync()
}

func (v *Volume) mayBeWhole() bool {
	note, err := v.Note()
	return err != nil || note.Whole
}

// isOpenInQEMU reports whether QEMU may have a file open. QEMU locks some bytes of each image.
func isOpenInQEMU(f *os.File) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock)
	return err != nil || lock.Type != unix.F_UNLCK
}

// allocate fills the holes of a file that has this length, and keeps the length. It fills each hole by itself, because
// XFS wants free space also for a range that is allocated.
func (v *Volume) allocate(f *os.File, holes []span, length int64) error {
	if len(holes) == 0 {
		return nil
	}
	unlock, err := v.host.lockFreeSpace()
	if err != nil {
		return err
	}
	defer unlock()
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil {
		return err
	}
	if err := checkRoom(holes, int64(disk.Bavail)*disk.Frsize, int64(disk.Blocks)*disk.Frsize); err != nil {
		return err
	}
	for _, hole := range holes {
		if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, hole.from, hole.to-hole.from); err != nil {
			return errors.Join(err, f.Truncate(length)) // frees the blocks beyond the end
		}
	}
	return nil
}

// checkRoom fails unless a disk keeps its margin after the holes are filled. ext4 would give away its last block before
// fallocate fails, and the Raft log may be on that disk. The error has no figure that changes, because it is stored as a fault.
func checkRoom(holes []span, free, total int64) error {
	for _, hole := range holes {
		free -= hole.to - hole.from
	}
	if margin := marginOf(total); free < margin {
		return fmt.Errorf("%w: %d MiB must stay free", unix.ENOSPC, margin>>20)
	}
	return nil
}

func marginOf(diskSize int64) int64 { return min(maxMargin, diskSize/16) }

// Room returns the bytes that Reserve can still allocate. It is negative if the disk lacks its margin.
func (h *Host) Room() (int64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(h.StateDir, &disk) // it may be a disk of its own
	if errors.Is(err, unix.ENOENT) {
		err = unix.Statfs(filepath.Dir(h.StateDir), &disk)
	}
	if err != nil {
		return 0, fmt.Errorf("measure the disk of %s: %w", h.StateDir, err)
	}
	return int64(disk.Bavail)*disk.Frsize - marginOf(int64(disk.Blocks)*disk.Frsize), nil
}

// lockFreeSpace keeps two copies from counting on the same free space.
func (h *Host) lockFreeSpace() (unlock func(), _ error) {
	dir, err := os.Open(h.StateDir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return func() {
		_ = unix.Flock(int(dir.Fd()), unix.LOCK_UN) // a child between fork and exec may share the descriptor
		dir.Close()
	}, nil
}

// avoidCopyOnWrite makes btrfs overwrite an empty file's future blocks in place. Otherwise each overwrite needs free space.
func avoidCopyOnWrite(f *os.File) error {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil {
		return err
	}
	if disk.Type != unix.BTRFS_SUPER_MAGIC {
		return nil
	}
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return os.NewSyscallError("read the file's attributes", err)
	}
	flags = flags&^flagCompress | flagNoCOW // btrfs refuses both together
	return os.NewSyscallError("turn off copy-on-write", unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags)))
}

// findHoles returns the ranges of a file's first size bytes that have no blocks. SEEK_HOLE would also find blocks that
// are allocated, but not yet written.
func findHoles(f *os.File, size int64) (holes []span, _ error) {
	var next int64 // the first byte that is not yet examined
	err := eachExtent(f, size, func(inFile, _ span) {
		if inFile.from > next {
			holes = append(holes, span{next, inFile.from})
		}
		next = inFile.to
	})
	switch {
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOTTY):
		return guessHoles(f, size)
	case err != nil:
		return nil, err
	case next < size:
		holes = append(holes, span{next, size})
	}
	return holes, nil
}

// guessHoles is findHoles for a file system that lists no extents, such as tmpfs or ZFS. Only the number of missing
// bytes is known there, so they are taken to be the last ones.
func guessHoles(f *os.File, size int64) ([]span, error) {
	var file unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &file); err != nil {
		return nil, err
	}
	if allocated := min(file.Blocks*512, file.Size); allocated < size {
		return []span{{allocated, size}}, nil
	}
	return nil, nil
}
