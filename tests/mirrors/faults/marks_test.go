package faults

import (
	"bytes"
	"crypto/rand"
	"errors"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

const mib = 1 << 20

// writeNoise writes and flushes a file of the volume, and returns its content.
func (m *machine) writeNoise(name string, size int) []byte {
	m.w.t.Helper()
	data := make([]byte, size)
	rand.Read(data)
	f, err := os.Create(m.file(name))
	m.w.must(err)
	_, err = f.Write(data)
	m.w.must(errors.Join(err, f.Sync(), f.Close()))
	return data
}

// awaitRenewal waits until the copies' token is later than any write so far.
func (w *world) awaitRenewal() {
	w.t.Helper()
	primary, _ := w.sides()
	before := primary.volume().Tokens().Held.Count
	w.await("a renewal", func() bool {
		primary.writeNoise("tick", 1)
		return primary.volume().Tokens().Held.Count > before+1
	})
}

// awaitNoMarks waits until the primary's disk has no marks.
func (w *world) awaitNoMarks() {
	w.t.Helper()
	primary, _ := w.sides()
	w.await("the end of the marks", func() bool {
		stored, _ := os.ReadFile(primary.copyFile("marks"))
		return len(stored) > blockSize && len(bytes.Trim(stored[blockSize:], "\x00")) == 0
	})
}

// rejoin calls disturb, and returns what the join after it has sent. It also checks that the copies are equal.
func (w *world) rejoin(disturb func()) (sent int64) {
	w.t.Helper()
	before := w.leader.record().Epoch
	disturb()
	w.await("a new join", func() bool { m := w.linked(); return m != nil && m.Epoch > before })
	w.awaitHealth()
	primary, _ := w.sides()
	status, err := primary.volume().Status()
	w.must(err)
	return status.Sent
}

// remount has the primary unmount the volume cleanly, and mount it again.
func (w *world) remount() { w.leader.editRecord(func(m *api.Mirror) { m.SelfFlush = !m.SelfFlush }) }

// switchOver has the second copy take over after a clean unmount.
func (w *world) switchOver() {
	old, _ := w.sides()
	w.leader.editNode(old.id, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	w.await("the switch", func() bool { return w.leader.record().Primary.Node != old.id })
	w.leader.editNode(old.id, func(n *api.Node) { n.Availability = api.AvailabilityActive })
}

// whileOff calls do while a machine has no power, and the other one is the primary and alone.
func (w *world) whileOff(off *machine, do func(primary *machine)) {
	w.t.Helper()
	cutPower(0, off)
	var primary *machine
	w.await("a primary that is alone", func() bool {
		m := w.leader.record()
		primary = w.machine(m.Primary.Node)
		status, _ := primary.volume().Status()
		return primary != off && status.State == blockdev.Alone && status.Epoch == m.Epoch
	})
	do(primary)
	off.boot()
}

func TestJoinSendsWhatHasChanged(t *testing.T) {
	t.Parallel()
	const data, change, ofMounts = 48 * mib, 8 * mib, 6 * mib // a mount writes to the log of its file system
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	first, second := w.sides()
	first.writeNoise("data", data)
	w.awaitHealth() // on a busy machine the link may have broken, and the first join would send the rest
	changeWithout := func(off *machine) func() {
		return func() {
			w.whileOff(off, func(primary *machine) { primary.writeNoise("change"+string(off.id), change) })
		}
	}
	for _, step := range []struct {
		name        string
		disturb     func()
		least, most int64
	}{
		{"a restart", w.remount, 0, ofMounts},
		{"an absence of the second copy", changeWithout(second), change, change * 5 / 4},
		{"a power cut of the primary", changeWithout(first), change, change + ofMounts},
		{"a switch", w.switchOver, 0, ofMounts},
	} {
		sent := w.rejoin(step.disturb)
		t.Logf("after %s, the join has sent %d KiB", step.name, sent>>10)
		if sent < step.least || sent > step.most {
			t.Errorf("want %d to %d KiB", step.least>>10, step.most>>10)
		}
	}
	w.awaitNoMarks()
}

// TestScatteredWrites finds the mistakes in testdata: see TestPlantedMistakes.
func TestScatteredWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: scatter(), selfFlush: true, twoMachines: true})
	rounds := 2
	if os.Getenv(plantedVariable) != "" {
		rounds = 15
	}
	r := mathrand.New(mathrand.NewPCG(1, 0))
	for range rounds {
		w.suffer(r, fault{powerCut, primary, atRest})
		w.suffer(r, fault{powerCut, both, atRest})
	}
	w.finish()
}

// A copy that has changed without marks must be compared, and must stay whole until another one is.
func TestChangesWithoutMarks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	primary.writeNoise("data", 16*mib)
	changeSecond := func(more func()) func() {
		return func() {
			w.awaitNoMarks()
			second.stopDaemon()
			defer second.startDaemon()
			second.signal("run-mirror", unix.SIGSTOP) // the primary breaks the link, and the process then ends by itself
			primary.writeNoise("tick", 1)
			second.signal("run-mirror", unix.SIGCONT)
			w.await("the end of the second copy's process", func() bool { return second.signal("", 0) == 0 })
			more()
			f, err := os.OpenFile(second.image(), os.O_WRONLY, 0)
			w.must(err)
			_, err = f.WriteAt([]byte("a write of xfs_repair"), api.MinMirrorSize-blockSize)
			w.must(errors.Join(err, f.Sync(), f.Close()))
		}
	}
	w.rejoin(changeSecond(func() {}))

	// Version 0.4 writes its own note before it uses a copy. After a crash, the marks have no seal.
	w.rejoin(changeSecond(func() {
		for name, field := range map[string]string{"copy.json": `"keepsMarks"`, "marks": `"sealed"`} {
			stored, err := os.ReadFile(second.copyFile(name))
			w.must(err)
			w.must(os.WriteFile(second.copyFile(name), bytes.Replace(stored, []byte(field), bytes.ToUpper([]byte(`"_`+field[2:])), 1), 0o600))
		}
	}))

	restore := second.disk.snapshot()
	primary.writeNoise("later", 4*mib)
	w.awaitNoMarks()
	w.rejoin(func() { w.whileOff(second, func(*machine) { restore() }) })
	if _, err := os.Stat(second.copyFile("previous.img")); err == nil {
		t.Error("the previous image has outlived the join")
	}
}

// A crash leaves no seal. Each rejoin checks that the copies are equal again.
func TestChangesAfterACrash(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	overwrite := func(offset int64) {
		f, err := os.OpenFile(second.image(), os.O_WRONLY, 0)
		w.must(err)
		_, err = f.WriteAt([]byte("damage"), offset)
		w.must(errors.Join(err, f.Sync(), f.Close()))
	}
	afterCrash := func(change func()) {
		w.awaitNoMarks()
		w.rejoin(func() {
			second.stopDaemon()
			defer second.startDaemon()
			w.must(second.volume().Clear(t.Context()))
			change()
		})
	}
	afterCrash(func() { w.must(os.Truncate(second.image(), 100*mib)) })
	afterCrash(func() {
		w.must(os.Chtimes(second.copyFile("marks"), time.Time{}, time.Now().Add(-5*time.Minute))) // the time of the crash
		overwrite(api.MinMirrorSize - blockSize)
	})

	// Only a mount finds this damage. The last block stands for more of it, in a region that no mount marks.
	w.rejoin(func() {
		w.awaitNoMarks()
		w.leader.absent.Store(true)
		cutPower(0, primary)
		overwrite(0)
		overwrite(api.MinMirrorSize - blockSize)
		w.leader.absent.Store(false)
		w.await("a failed mount", func() bool { return volume.HasFailed(w.leader.record(), second.id) })
		primary.boot()
	})
	if _, err := second.engine.VolumePath(t.Context(), volumeName); err == nil {
		t.Error("the failed mount has left a volume in the engine")
	}
}

// If the primary is lost during a fill from nothing, the second node still has its earlier files.
func TestWholeCopyOutlivesAFill(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	want := primary.writeNoise("data", 16*mib)
	primary.signal("node-name=copy", unix.SIGSTOP) // no join can end
	w.inflict(nil, lostMarks, second)
	w.await("a join", func() bool { note, _ := second.volume().Note(); return !note.Whole })
	cutPower(0, primary)
	w.leader.commit(func(snap *api.Snapshot) []api.Change { return api.Mirrors.Delete(snap, volumeName) })
	if !eventually(func() bool { return bytes.Equal(second.retiredFile("data"), want) }) {
		t.Error("the second node has lost its files")
	}
}

// retiredFile returns a file of the plain volume that a retired copy has become, or nil.
func (m *machine) retiredFile(name string) []byte {
	paths, _ := filepath.Glob(filepath.Join(m.engine.content(volumeName+"_mirror-*"), name))
	if len(paths) != 1 {
		return nil
	}
	data, _ := os.ReadFile(paths[0])
	return data
}

// The primary's disk returns to a snapshot from the present epoch.
func TestPrimaryReturnsToASnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	goBack := func() (primary, second *machine, later []byte) {
		primary, second = w.sides()
		w.awaitRenewal()
		restore := primary.disk.snapshot()
		later = primary.writeNoise("later", mib)
		w.awaitRenewal()
		w.leader.absent.Store(true)
		cutPower(0, primary, second)
		restore()
		return primary, second, later
	}

	primary, second, later := goBack()
	w.rejoin(func() {
		primary.boot()
		second.boot()
		w.leader.absent.Store(false)
	})
	now, _ := w.sides()
	if got, _ := os.ReadFile(now.file("later")); !bytes.Equal(got, later) {
		t.Fatal("the snapshot has overwritten the later copy")
	}

	// While the second copy's node is off, nothing can tell. Its files are kept when it returns.
	primary, second, later = goBack()
	before := w.leader.record().Epoch
	primary.boot()
	w.leader.absent.Store(false)
	w.await("a mount", func() bool { return w.leader.record().Since > before })
	second.boot()
	w.awaitProblem("older data than the copy on " + string(second.id))
	w.await("the later files", func() bool { return bytes.Equal(second.retiredFile("later"), later) })
	w.awaitHealth()
}

// Writes need no leader when a join breaks that has not ended.
func TestBrokenJoinReleasesWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	w.await("a join that breaks", func() bool {
		w.leader.absent.Store(false)
		w.sides()
		w.whileOff(second, func(*machine) { primary.writeNoise("data", 32*mib) })
		var status blockdev.Status
		w.await("the join", func() bool { status, _ = primary.volume().Status(); return status.State != blockdev.Alone })
		w.leader.absent.Store(true)
		second.kill("run-mirror")
		w.await("its end", func() bool { status, _ = primary.volume().Status(); return status.State == blockdev.Broken })
		return !status.WasFilled
	})
	written := make(chan error, 1)
	w.background.Go(func() { written <- run("", "dd", "if=/dev/zero", "of="+primary.file("alone"), "count=1", "conv=fsync") })
	w.await("a flush without a leader", func() bool { return len(written) > 0 })
	w.must(<-written)
	w.leader.absent.Store(false)
	w.awaitHealth()
}

// An old copy must not seem to be the later one after the primary has lost its marks.
func TestStaleCopyIsNotLater(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true})
	primary, stale := w.sides()
	for range 6 {
		w.awaitRenewal()
	}
	cutPower(0, stale)
	w.await("one copy", func() bool { return !w.leader.record().Current })
	cutPower(0, primary)
	w.must(primary.disk.mount())
	w.must(os.Remove(primary.copyFile("marks"))) // as Volume.Open does in an unmirror that fails
	w.filter(primary, "")
	primary.startDaemon()
	_, third := w.sides()
	cutPower(0, third)
	w.await("one copy", func() bool { return !w.leader.record().Current })
	stale.boot()
	w.sides()
	for range 3 { // until the next report
		w.awaitRenewal()
	}
	if w.hasProblem("older data than the copy on " + string(stale.id)) {
		t.Error("doctor advises to give up the primary's writes for a stale copy")
	}
}
