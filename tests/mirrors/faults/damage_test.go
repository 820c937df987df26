package faults

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// badSector writes a file of one block, and makes that block unreadable on a machine.
func (w *world) badSector(name string, on *machine) []byte {
	w.t.Helper()
	content := w.machine(w.leader.record().Primary.Node).writeNoise(name, blockSize)
	if spoiled := on.disk.spoil((*block)(content)); spoiled != 1 {
		w.t.Fatalf("%d blocks have the file's content", spoiled)
	}
	return content
}

// readUncached reads a file of the volume from the disk.
func (m *machine) readUncached(name string) ([]byte, error) {
	f, err := os.Open(m.file(name))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
		return nil, err
	}
	return os.ReadFile(m.file(name))
}

// overwrite changes and flushes a block of a file of the volume.
func (m *machine) overwrite(name string, offset int64) {
	m.w.t.Helper()
	f, err := os.OpenFile(m.file(name), os.O_WRONLY, 0)
	m.w.must(err)
	_, err = f.WriteAt([]byte("changed"), offset)
	m.w.must(errors.Join(err, f.Sync(), f.Close()))
}

// A stale copy replaces a bad sector in a marked region, if no write has changed that block.
func TestBadSectorBesideAChange(t *testing.T) {
	t.Parallel()
	const middle = 2*mib + mib/2 // far from the regions that the file system itself writes to
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	want := primary.writeNoise("table", 4*mib)
	w.awaitNoMarks()
	w.rejoin(func() {
		w.whileOff(second, func(*machine) {
			for _, neighbour := range []int64{middle - blockSize, middle + blockSize} { // at least one neighbour is in the bad sector's region
				primary.overwrite("table", neighbour)
				copy(want[neighbour:], "changed")
			}
			primary.disk.spoil((*block)(want[middle:]))
		})
	})
	w.awaitProblem("the disk of "+string(primary.id), "repaired")
	if got, err := primary.readUncached("table"); !bytes.Equal(got, want) {
		t.Errorf("a read gives %d bytes and %v", len(got), err)
	}
}

// A bad sector costs no mount, and not the sound copy.
func TestBadSectorOnThePrimary(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{twoMachines: true})
	primary, _ := w.sides()
	want := w.badSector("read", primary)
	if got, err := primary.readUncached("read"); !bytes.Equal(got, want) || primary.disk.badSectors() > 0 {
		t.Fatalf("a read gives %d bytes and %v, and leaves %d bad sectors", len(got), err, primary.disk.badSectors())
	}
	w.awaitProblem("the disk of "+string(primary.id), "repaired")

	// The block is near the start of the image, where each mount leaves a mark.
	want = w.badSector("marked", primary)
	w.rejoin(w.remount)
	primary, second := w.sides()
	if got, err := primary.readUncached("marked"); !bytes.Equal(got, want) {
		t.Errorf("after a new mount, a read gives %d bytes and %v", len(got), err)
	}

	// Without a current copy, the block is lost. The volume goes on, and gets its second copy when the file is gone.
	w.whileOff(second, func(*machine) { w.badSector("lost", primary) })
	w.awaitProblem("could not read a block", `"lost"`)
	if note, err := second.volume().Note(); !note.Whole {
		t.Errorf("the stale copy is given up for a join that cannot end: %v", err)
	}
	if _, err := primary.readUncached("lost"); !errors.Is(err, unix.EIO) {
		t.Errorf("a read of the lost block gives %v", err)
	}
	if faults := w.leader.record().Faults; volume.HasFailed(w.leader.record(), second.id) && strings.Contains(faults[second.id].Why, "cannot read") {
		t.Errorf("the other node gets the blame: %v", faults)
	}
	w.must(os.Remove(primary.file("lost")))
	w.awaitHealth()
}

// Both machines lose power, and the primary returns first, with a bad sector in a marked region.
// The second copy is whole, and has each acknowledged write.
func TestBadSectorAfterAPowerCutOfBoth(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	content := primary.writeNoise("marked", blockSize)
	before := w.leader.record().Epoch
	w.leader.absent.Store(true)
	cutPower(0, primary, second)
	if spoiled := primary.disk.spoil((*block)(content)); spoiled != 1 {
		t.Fatalf("%d blocks have the file's content", spoiled)
	}
	primary.boot()
	w.leader.absent.Store(false)
	w.await("a mount", func() bool {
		status, _ := primary.volume().Status()
		return w.leader.record().Since > before && status.State == blockdev.Alone
	})
	second.boot()
	w.awaitProblem("could not read a block", `"marked"`)
	if note, err := second.volume().Note(); !note.Whole {
		t.Errorf("the sound copy is given up for a join that cannot end: %v", err)
	}
	w.must(os.Remove(primary.file("marked")))
	w.awaitHealth()
}

func TestComparisonRepairs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads(), compareEvery: time.Second, twoMachines: true})
	primary, second := w.sides()
	status := func() volume.MirrorStatus { return volume.StatusOf(w.leader.snap.Load(), w.leader.record()) }
	joined := status().Equal
	w.await("a comparison", func() bool { return status().Equal.After(joined) })
	if !status().Differed.IsZero() {
		t.Fatal("the keeper reports a difference between equal copies")
	}

	for _, side := range []*machine{second, primary} {
		w.badSector("on "+string(side.id), side)
		w.awaitProblem("the disk of "+string(side.id), "repaired")
		w.await("the repair", func() bool { return side.disk.badSectors() == 0 })
	}

	content, damage := primary.writeNoise("differs", blockSize), bytes.Repeat([]byte("damage!!"), blockSize/8)
	second.disk.replace(content, damage)
	w.awaitProblem("different data", `"differs"`)
	saved, _ := filepath.Glob(second.copyFile(blockdev.DifferedDir + "/*"))
	if len(saved) != 1 {
		t.Fatalf("the second node has saved %q", saved)
	}
	if old, _ := os.ReadFile(saved[0]); !bytes.Contains(old, damage) {
		t.Errorf("%s lacks the second copy's data", saved[0])
	}
	w.awaitHealth()
	w.checkRows()
}

// replace changes each block with a content, as a disk that fails without an error.
func (d *disk) replace(content, damage []byte) {
	d.change(func() {
		for n, b := range d.stored {
			if *b == block(content) {
				d.stored[n] = (*block)(damage)
			}
		}
	})
}

// The weekly upkeep trims first. The blocks stay reserved.
func TestTrim(t *testing.T) {
	t.Parallel()
	const size = 32 * mib
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	primary.writeNoise("deleted", size)
	want := primary.writeNoise("stays", mib)
	before := primary.writtenBytes()
	w.must(os.Remove(primary.file("deleted")))
	w.await("a trim", func() bool {
		primary.volume().BeginComparison()
		return max(primary.writtenBytes(), second.writtenBytes()) < before-size*3/4
	})
	if got, err := primary.readUncached("stays"); !bytes.Equal(got, want) {
		t.Errorf("the other file has changed: %v", err)
	}
	w.awaitHealth()
	for _, side := range []*machine{primary, second} {
		var image unix.Stat_t
		w.must(unix.Stat(side.image(), &image))
		if image.Blocks*512 < api.MinMirrorSize {
			t.Errorf("%d MiB of the image on %s are allocated", image.Blocks>>11, side.id)
		}
	}
}

// writtenBytes returns the bytes of the image that a fill would read.
func (m *machine) writtenBytes() (written int64) {
	f, err := os.Open(m.image())
	m.w.must(err)
	defer f.Close()
	for hole := int64(0); ; {
		data, err := f.Seek(hole, unix.SEEK_DATA)
		if err != nil {
			return written
		}
		hole, err = f.Seek(data, unix.SEEK_HOLE)
		m.w.must(err)
		written += hole - data
	}
}

// A stopped QEMU stands for a disk that hangs.
func TestPrimaryHangs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads(), twoMachines: true})
	primary, second := w.sides()
	primary.signal("node-name=copy", unix.SIGSTOP)
	w.await("a failover", func() bool { return w.leader.record().Primary.Node == second.id })
	w.awaitHealth()
	w.checkRows()

	w.whileOff(primary, func(alone *machine) {
		alone.signal("node-name=copy", unix.SIGSTOP)
		w.awaitProblem("its disk on "+string(alone.id), "finishes no request")
		alone.signal("node-name=copy", unix.SIGCONT)
	})
	w.awaitHealth()
	w.await("the end of the problem", func() bool { return !w.hasProblem("finishes no request") })
}

// With flush: self, a file that nothing flushes reaches the second disk long before the kernel would write it.
func TestUnflushedFileIsFlushed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	expiry, err := os.ReadFile("/proc/sys/vm/dirty_expire_centisecs")
	w.must(err)
	kernelWaits, err := time.ParseDuration(strings.TrimSpace(string(expiry)) + "0ms")
	w.must(err)
	var content block
	copy(content[:], "nothing flushes this")
	began := time.Now()
	w.must(os.WriteFile(primary.file("unflushed"), content[:], 0o600))
	w.await("the block on the second disk", func() bool { return second.disk.has(&content) })
	if took := time.Since(began); took >= kernelWaits {
		t.Errorf("the block has come after %v, when the kernel writes it anyway", took)
	}
}

func (d *disk) has(content *block) (has bool) {
	d.change(func() {
		for _, b := range d.stored {
			has = has || *b == *content
		}
	})
	return has
}
