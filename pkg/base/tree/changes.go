package tree

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Flush syncs the file system of dir. On ext4, XFS and btrfs, a file that is written after Flush has a ctime later
// than since, and a file that was last written before Flush has not.
//
// A write through mmap sets the ctime only if the page was clean. The sync makes all pages clean.
func Flush(dir string) (since time.Time, err error) {
	since = time.Now()
	awaitTick(since)
	return since, Sync(dir)
}

// Sync writes everything on the file system of dir to its disk.
func Sync(dir string) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// Changed reports whether a file or directory in dir has changed after the Flush that returned since. It is always
// true where ctimes cannot tell. The answer is exact only while nothing writes.
func Changed(ctx context.Context, dir string, since time.Time) (bool, error) {
	device, trusted, err := trustCtimes(dir, since)
	if err != nil || !trusted {
		return true, err
	}
	changed, err := hasEntry(ctx, dir, func(e *entry) bool { return e.stat.Dev != device || e.changedAfter(since) })
	return changed || err != nil, err
}

// MarkChanged gives a new ctime to each regular file that has changed after the Flush that returned since, and
// changes nothing else. A program that compares ctimes then reads these files again. If trusted is false, files may
// have changed unnoticed, and the program must read them all.
//
// Such a file can change again through mmap and keep its ctime. If a later run relies on the ctimes that the program
// has recorded, call MarkChanged once more after the program has ended.
func MarkChanged(ctx context.Context, dir string, since time.Time) (trusted bool, err error) {
	device, trusted, err := trustCtimes(dir, since)
	if err != nil || !trusted {
		return false, err
	}
	awaitTick(time.Now())
	unmarked, err := hasEntry(ctx, dir, func(e *entry) bool {
		return e.stat.Dev != device || e.is(unix.S_IFREG) && e.changedAfter(since) && !e.touch()
	})
	return !unmarked && err == nil, err
}

func (e *entry) changedAfter(since time.Time) bool { return time.Unix(e.stat.Ctim.Unix()).After(since) }

// touch sets the ctime by setting the atime to its present value. An empty chown would drop setuid bits and
// capabilities. It fails for an immutable or append-only file.
func (e *entry) touch() bool {
	times := []unix.Timespec{e.stat.Atim, {Nsec: unix.UTIME_OMIT}}
	err := unix.UtimesNanoAt(e.at, e.name, times, unix.AT_SYMLINK_NOFOLLOW)
	return err == nil || unlessGone(e, err) == nil
}

// trustCtimes reports whether the ctimes on dir's device show every change after since.
func trustCtimes(dir string, since time.Time) (device uint64, trusted bool, err error) {
	system, err := statfs(dir)
	if err != nil {
		return 0, false, err
	}
	var top unix.Stat_t
	if err := unix.Stat(dir, &top); err != nil {
		return 0, false, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		// ext4 with small inodes has only whole seconds.
		return top.Dev, top.Ctim.Nsec != 0 && !clockWentBack(since), nil
	}
	return top.Dev, false, nil
}

// clockWentBack compares the wall clock with the monotonic clock, if since has a reading of both.
func clockWentBack(since time.Time) bool {
	now := time.Now()
	wall := now.Round(0).Sub(since)
	return wall < 0 || now.Sub(since)-wall > 10*time.Millisecond
}

// awaitTick returns when new timestamps of files are later than t. Their clock lags by a few milliseconds.
func awaitTick(t time.Time) {
	for time.Since(t) < time.Second {
		var coarse unix.Timespec
		if unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &coarse) == nil && time.Unix(coarse.Unix()).After(t) {
			return
		}
		time.Sleep(time.Millisecond)
	}
}
