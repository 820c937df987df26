package faults

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// restore takes the last steps of a restore on the primary. The backup has what the mirror had, if that can be read.
func (w *world) restore() {
	node := w.leader.record().Primary.Node
	t := &api.Transfer{ID: "t", Kind: api.TransferRestore, Phase: api.TransferInstalling, To: node,
		Volumes: []api.TransferVolume{{Name: volumeName, From: node, Slots: []int{1}}}}
	w.leader.commit(func(snap *api.Snapshot) []api.Change {
		put, err := volume.TransferRecords.Put(snap, "t", t)
		w.must(err)
		return put
	})
	w.await("the end of the mirror", func() bool { m := w.leader.record(); return !m.Made || m.Primary.Node != node })
	w.leader.commit(func(snap *api.Snapshot) []api.Change {
		return append(volume.PlanRelocate(snap, t, time.Now()), volume.TransferRecords.Delete(snap, "t")...)
	})
}

// A restore makes a new mirror, whose epochs count from 1 again. What a keeper remembers of the old one must not
// pass as done for the new one.
func TestUnmirrorAfterRestore(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads()})
	w.leader.losesEnd.Store(true)
	w.restore()
	w.awaitHealth()

	m := w.leader.record()
	second := w.machine(m.Second.Node)
	w.machine(m.Primary.Node).isHome.Store(true)
	w.must(os.WriteFile(strings.Replace(second.image(), "disk.img", "copy.json", 1), []byte("damaged"), 0o600)) // nobody waits for that
	w.leader.commit(func(snap *api.Snapshot) []api.Change {
		put, err := volume.PlanEnding(snap, volumeName, api.MirrorUnfold)
		w.must(err)
		return put
	})
	w.await("the end of the mirror", func() bool { return w.leader.record() == nil })
	a := w.apps[0]
	if files, err := os.ReadDir(w.machine(m.Primary.Node).engine.content(volumeName) + "/" + a.name); len(files) == 0 {
		t.Fatalf("the plain volume has no files: %v", err)
	}
	asked := a.asked.Add(1)
	if !eventually(func() bool { return a.audits.Load() >= asked }) {
		t.Fatal("nothing writes to the plain volume")
	}
	w.checkRows()
}

// A mirror repeats the damage of a file system. No backup may take the volume as empty, and a restore must get through.
func TestDamagedFileSystem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads()})
	m := w.leader.record()
	sides := []*machine{w.machine(m.Primary.Node), w.machine(m.Second.Node)}
	w.leader.commit(func(snap *api.Snapshot) []api.Change {
		put, err := volume.BackupRecords.Put(snap, "b", &api.VolumeBackup{ID: "b", Volume: volumeName, Slot: 1})
		w.must(err)
		return put
	})
	w.leader.absent.Store(true)
	for _, side := range sides {
		side.stopDaemon()
	}
	for _, side := range sides {
		w.must(side.volume().Clear(w.ctx))
		side.engine.endTasks()
	}
	for _, side := range sides {
		f, err := os.OpenFile(side.image(), os.O_WRONLY, 0)
		w.must(err)
		_, err = f.WriteAt([]byte("damaged superblock"), 200)
		w.must(err)
		w.must(f.Close())
		side.startDaemon()
	}
	w.leader.absent.Store(false)
	w.await("the advice to restore", func() bool {
		found := mirrors.New(nil).Problems(w.leader.snap.Load(), time.Now())
		return len(found) > 0 && strings.Contains(found[0].Do, "orch volume restore")
	})
	w.await("no directory that a backup could take", func() bool {
		return !slices.ContainsFunc(sides, func(m *machine) bool { _, err := os.Stat(m.engine.content(volumeName)); return err == nil })
	})
	w.restore()
	w.await("a new mirror", func() bool { return w.linked() != nil })
}

// The end of an unmount is no broken link: the keeper would give up the second copy that is to take over.
func (w *world) unmountEnds() {
	primary := w.machine(w.leader.record().Primary.Node)
	primary.stopDaemon()
	defer primary.startDaemon()
	primary.engine.endTasks()
	var status blockdev.Status
	for err := primary.volume().Stop(); err == nil && status.State != blockdev.Broken; { // on a busy machine, the second takes over first
		if status, err = primary.volume().Status(); strings.Contains(status.Why, "nbdfuse") {
			w.t.Fatalf("the process is %s: %s", status.State, status.Why)
		}
	}
}

// QEMU goes on writing to a deleted image.
func (w *world) secondImageIsDeleted() {
	m := w.leader.record()
	w.must(os.Remove(w.machine(m.Second.Node).image()))
	w.await("a new second copy", func() bool { return w.leader.record().Epoch > m.Epoch })
}

// If both machines shut down, the second copy may get its stop signal first. No daemon is left to let the primary go alone.
func TestBothMachinesShutDown(t *testing.T) {
	t.Parallel()
	const headStart, givesUpAfter = time.Second, time.Minute
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	primary.writeNoise("data", mib)
	w.rejoin(func() {
		primary.stopDaemon()
		second.stopDaemon()
		second.signal("run-mirror", unix.SIGTERM)
		time.Sleep(headStart)
		began := time.Now()
		primary.signal("run-mirror", unix.SIGTERM)
		w.await("the end of both processes", func() bool { return primary.signal("", 0)+second.signal("", 0) == 0 })
		if time.Since(began) >= givesUpAfter {
			t.Error("the primary has given its unmount up")
		}
		primary.startDaemon()
		second.startDaemon()
	})
}
