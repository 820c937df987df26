package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func TestGrowth(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads()})
	const size = 2 * api.MinMirrorSize // more than is free on the disks
	primary, _ := w.sides()
	held, err := os.Create(primary.file("held")) // an unmount would wait for it, and then make it fail
	w.must(err)
	defer held.Close()
	w.leader.editRecord(func(m *api.Mirror) { m.Size = size })
	w.awaitHealth()
	w.must(unix.Fallocate(int(held.Fd()), 0, 0, api.MinMirrorSize))
	_, err = held.WriteAt([]byte("beyond the old size"), api.MinMirrorSize-blockSize)
	w.must(errors.Join(err, held.Sync(), held.Truncate(0), held.Sync()))
	w.awaitHealth()
	if starts := w.apps[0].starts.Load(); starts != 1 || w.failedWrites.Load() > 0 {
		t.Errorf("the task has started %d times, and %d writes have failed", starts, w.failedWrites.Load())
	}
	w.checkRows()
	m := w.leader.record()
	var system unix.Statfs_t
	w.must(unix.Statfs(w.machine(m.Primary.Node).engine.content(volumeName), &system))
	if total := int64(system.Blocks) * system.Frsize; total < volume.MirrorCapacity(size) {
		t.Errorf("the file system has %d MiB after growing to %d MiB", total>>20, size>>20)
	}
	if system.Ffree < system.Bavail*uint64(system.Frsize)/1024 { // an inode takes 512 bytes
		t.Errorf("%d inodes are free beside %d blocks: small files would fill the volume unseen", system.Ffree, system.Bavail)
	}
	if got := w.machine(m.Second.Node).volume().Size(); got != size {
		t.Errorf("the second copy has %d bytes, want %d", got, size)
	}
}

// A growth never costs the second copy: it waits until that copy's disk has room too.
func TestGrowthAwaitsTheSecondDisk(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	const size = 2 * api.MinMirrorSize
	primary, second := w.sides()
	ballast := filepath.Join(second.disk.mountPoint(), "ballast")
	w.must(run("", "fallocate", "--length", fmt.Sprint(api.MinMirrorSize+64*mib), ballast))
	w.leader.editRecord(func(m *api.Mirror) { m.Size = size })
	w.awaitProblem("the disk of " + string(second.id) + " lacks the room")
	w.await("two current copies", func() bool { return w.linked() != nil })
	if got := primary.volume().Size(); got != api.MinMirrorSize {
		t.Fatalf("the primary has grown alone, to %d MiB", got>>20)
	}
	w.must(os.Remove(ballast))
	w.await("the growth", func() bool {
		return second.volume().Size() == size && volume.StatusOf(w.leader.snap.Load(), w.leader.record()).Total >= volume.MirrorCapacity(size)
	})
	w.awaitHealth()
}

// The leader can promote the second copy and then the primary again, before either node has heard of it.
func TestPromotedBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads()})
	w.leader.editRecord(func(m *api.Mirror) { m.Epoch, m.Mounted = m.Epoch+2, api.MirrorSpec{} })
	w.awaitHealth()
	w.checkRows()
}
