package blockdev

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/need"
)

// testDisk is a file system of 512 MiB, with a copy that has no image yet.
type testDisk struct {
	*testing.T
	*Volume
}

func newTestDisk(t *testing.T, kind string) testDisk {
	need.Root(t)
	file, dir := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	d := testDisk{t, (&Host{StateDir: dir, RunDir: t.TempDir()}).Volume("data")}
	d.command("truncate", "-s", "512M", file)
	d.command(need.Program(t, "mkfs."+kind), "-q", file)
	d.command("mount", "-o", "loop", file, dir)
	t.Cleanup(func() { d.must(unix.Unmount(dir, unix.MNT_DETACH)) })
	d.must(d.SetNote(api.MirrorCopy{ID: "data"}))
	return d
}

func onEachFileSystem(t *testing.T, test func(testDisk)) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) { test(newTestDisk(t, kind)) })
	}
}

func (d testDisk) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d testDisk) command(program string, args ...string) {
	d.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		d.Fatalf("%s %q: %s (%v)", program, args, out, err)
	}
}

func (d testDisk) stat() (file unix.Stat_t) {
	d.must(unix.Stat(d.image(), &file))
	return file
}

func (d testDisk) free() int64 {
	var disk unix.Statfs_t
	d.must(unix.Statfs(d.dir, &disk))
	return int64(disk.Bavail) * disk.Frsize
}

// fill takes all free space, also what is left for root.
func (d testDisk) fill() {
	f, err := os.Create(filepath.Join(d.host.StateDir, "filler"))
	d.must(err)
	defer f.Close()
	var at int64
	for step := int64(64 << 20); step >= blockSize; step /= 2 {
		for unix.Fallocate(int(f.Fd()), 0, at, step) == nil {
			at += step
		}
	}
}

// overwrite writes the image's first count MiB as QEMU does.
func (d testDisk) overwrite(count int) {
	d.Helper()
	d.command("dd", "if=/dev/zero", "of="+d.image(), "bs=1M", "count="+strconv.Itoa(count), "oflag=direct", "conv=notrunc,fsync")
}

// punch frees every other block of a range, as QEMU 7.2 does with zeroes.
func (d testDisk) punch(from, to int64) {
	f, err := os.OpenFile(d.image(), os.O_WRONLY, 0)
	d.must(err)
	defer f.Close()
	for at := from; at < to; at += 2 * blockSize {
		d.must(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, blockSize))
	}
	d.must(f.Sync())
}

// The Raft log and plain volumes are on the disk where a copy does not fit.
func TestReserveLeavesRoom(t *testing.T) {
	onEachFileSystem(t, func(d testDisk) {
		d.must(d.Reserve(16 << 20))
		before := d.stat()
		for _, size := range []int64{40 << 30, before.Size + d.free() - 8<<20} {
			if err := d.Reserve(size); !errors.Is(err, unix.ENOSPC) {
				d.Errorf("%d MiB: got %v, want no space", size>>20, err)
			}
			if after := d.stat(); after.Size != before.Size || after.Blocks != before.Blocks || after.Mtim != before.Mtim {
				d.Fatalf("%d MiB: the image has changed from %+v to %+v", size>>20, before, after)
			}
		}
	})
}

// The mirrors of a task get their second copies at the same time.
func TestReserveCountsSpaceOnce(t *testing.T) {
	d := newTestDisk(t, "ext4")
	size := d.free()/2 - 4<<20 // two fit, but leave no margin
	for range 20 {
		copies, errs := []*Volume{d.host.Volume("a"), d.host.Volume("b")}, make([]error, 2)
		for _, v := range copies {
			d.must(v.SetNote(api.MirrorCopy{ID: v.Name}))
			d.must(os.WriteFile(v.image(), []byte{0}, 0o600))
		}
		var both sync.WaitGroup
		for i, v := range copies {
			both.Go(func() { errs[i] = v.Reserve(size) })
		}
		both.Wait()
		if (errs[0] == nil) == (errs[1] == nil) {
			t.Fatalf("got %v, want one refusal", errs)
		}
		for _, v := range copies {
			d.must(v.Remove())
		}
	}
}

func TestReservationHolds(t *testing.T) {
	onEachFileSystem(t, func(d testDisk) {
		d.must(d.Reserve(32 << 20))
		d.overwrite(32)
		d.fill()
		d.overwrite(32)
		d.must(d.Reserve(32 << 20)) // nothing is missing
	})
}

func TestReserveFillsHoles(t *testing.T) {
	onEachFileSystem(t, func(d testDisk) {
		const size = 256 << 20 // more than stays free
		d.must(d.Reserve(size))
		d.punch(0, 12<<20) // more extents than one call lists
		d.punch(size-blockSize, size)
		written := time.Unix(1e9, 123456789)
		d.must(os.Chtimes(d.image(), written, written))
		d.must(d.Reserve(size))
		filled := d.stat()
		if filled.Blocks*512 < size || filled.Size != size || !d.Written().Equal(written) {
			d.Errorf("the image has %d of %d bytes, and was written at %v", filled.Blocks*512, filled.Size, d.Written())
		}
		d.must(d.Reserve(size))
		if again := d.stat(); again != filled {
			d.Errorf("nothing was missing, but the image has changed from %+v to %+v", filled, again)
		}
		d.must(d.Reserve(size + 1<<20))
		if d.Size() != size+1<<20 || !d.Written().Equal(written) {
			d.Errorf("the image has grown to %d bytes, and was written at %v", d.Size(), d.Written())
		}
		d.fill()
		d.overwrite(12)
	})
}

// After a recovery, a record may have an earlier size. A join needs an image of the primary's size.
func TestReserveShortensOnlyAnIncompleteCopy(t *testing.T) {
	for whole, want := range map[bool]int64{true: 2 << 20, false: 1 << 20} {
		d := testDisk{t, (&Host{StateDir: t.TempDir()}).Volume("data")}
		d.must(d.SetNote(api.MirrorCopy{ID: "data", Whole: whole}))
		d.must(d.Reserve(2 << 20))
		d.must(d.Reserve(1 << 20))
		if d.Size() != want {
			t.Errorf("whole is %v: the image has %d bytes, want %d", whole, d.Size(), want)
		}
	}
}

func TestReserveWhileQEMUWrites(t *testing.T) {
	qemu := need.Program(t, "qemu-img")
	onEachFileSystem(t, func(d testDisk) {
		const size = 8 << 20
		d.must(d.Reserve(size))
		d.punch(0, size)
		// The writes pass over the image again and again, until the test ends.
		writer := exec.CommandContext(d.Context(), qemu, "bench", "-w", "-f", "raw", "-t", "none", "-s", "64k", "-d", "1", "-c", "1000000000", "--pattern", "120", d.image())
		before := d.Written()
		d.must(writer.Start())
		d.Cleanup(func() { _ = writer.Wait() })
		ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
		defer cancel()
		if !wait.Poll(ctx, time.Millisecond, func() bool { return !d.Written().Equal(before) }) {
			d.Fatal("QEMU does not write")
		}
		for _, next := range []int64{size, size / 2, 2 * size, size} {
			d.must(d.Reserve(next))
		}
		if file := d.stat(); file.Size != 2*size || file.Blocks*512 < file.Size {
			d.Errorf("the image has %d of %d bytes, want %d", file.Blocks*512, file.Size, 2*size)
		}
	})
}

func TestReserveKeepsData(t *testing.T) {
	onEachFileSystem(t, func(d testDisk) {
		const size = 1 << 20
		d.must(d.Reserve(size))
		f, err := os.OpenFile(d.image(), os.O_WRONLY, 0)
		d.must(err)
		defer f.Close()
		d.punch(0, size)
		want := make([]byte, 2*size)
		for at := 0; at < size; at += 3 * blockSize { // not flushed, so some of these blocks are not yet on the disk
			copy(want[at:], "data")
			_, err := f.WriteAt([]byte("data"), int64(at))
			d.must(err)
		}
		d.must(d.Reserve(2 * size))
		got, err := os.ReadFile(d.image())
		d.must(err)
		if !bytes.Equal(got, want) {
			d.Error("the image's content has changed")
		}
	})
}
