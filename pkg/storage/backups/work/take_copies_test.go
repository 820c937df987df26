package work

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/stores"
)

// newMirrorNode returns a node whose volume "mirror" counts as one. Like a mirror's XFS, its file system cannot clone.
func newMirrorNode(t *testing.T, room int64) *backupNode {
	need.Program(t, "rsync")
	n := newBackupNode(t, stores.Mount(t, "ext4", 128<<20))
	n.worker.MirrorIsMounted = func(name string) bool { return name == "mirror" }
	n.worker.CopyDir = filepath.Join(stores.Mount(t, "ext4", room), "copies")
	t.Cleanup(func() {
		if left, _ := os.ReadDir(n.worker.CopyDir); len(left) > 0 || n.worker.copyRoom.promised != 0 {
			t.Errorf("copies remain: %v, and %d bytes are promised", left, n.worker.copyRoom.promised)
		}
	})
	return n
}

// takeAndWatch takes a backup, and reports whether restic has run while the tasks were paused. It calls onStep for each step.
func (n *backupNode) takeAndWatch(onStep func(), names ...string) (backups []api.VolumeBackup, uploadedInPause bool) {
	n.t.Helper()
	req := &api.TakeRequest{}
	for _, name := range names {
		req.Volumes = append(req.Volumes, api.TakeVolume{Name: name, Store: n.store})
	}
	n.onResume = func() { uploadedInPause = uploadedInPause || len(n.tagged()) > 0 }
	taking := &taking{Worker: n.worker, request: req, report: func(api.Progress) { onStep() }}
	backups, err := taking.all(n.t.Context())
	n.must(err)
	return backups, uploadedInPause
}

func TestBusyMirrorIsUploadedAfterItsPause(t *testing.T) {
	t.Parallel()
	n := newMirrorNode(t, 64<<20)
	mirror, beside := n.mapped("mirror"), n.mapped("beside")
	dir := n.path("mirror")
	n.must(oddFiles(dir))
	var counter uint64
	n.write(func() {
		counter++
		binary.BigEndian.PutUint64(mirror, counter)
		binary.BigEndian.PutUint64(beside, counter)
		os.WriteFile(fmt.Sprint(dir, "/log", counter), []byte("row"), 0o644)
		os.Remove(fmt.Sprint(dir, "/log", counter-3))
	})
	atPause := map[string][]string{}
	n.onPause = func() {
		n.must(errors.Join(os.Rename(dir+"/sub", dir+"/renamed"), os.Remove(dir+"/symlink")))
		for _, name := range []string{"mirror", "beside"} {
			atPause[name] = describeFiles(t, n.path(name))
		}
	}
	backups, uploadedInPause := n.takeAndWatch(func() {}, "mirror", "beside")
	if uploadedInPause || n.pauses != 1 || len(n.tagged()) != 2 {
		t.Errorf("uploaded in a pause: %v; %d pauses, snapshots %v", uploadedInPause, n.pauses, n.tagged())
	}
	for _, b := range backups {
		if diff := cmp.Diff(atPause[b.Volume], describeFiles(t, n.staged(b))); diff != "" || b.Pause == 0 {
			t.Errorf("%s, after a pause of %v: %s", b.Volume, b.Pause, diff)
		}
	}
}

func TestMirrorThatBecomesBusy(t *testing.T) {
	t.Parallel()
	n := newMirrorNode(t, 64<<20)
	file := n.volume("mirror", 100) + "/file"
	backups, uploadedInPause := n.takeAndWatch(func() { os.WriteFile(file, make([]byte, 8), 0o644) }, "mirror")
	if uploadedInPause || n.pauses != 1 || n.counterIn(backups[0]) != 0 {
		t.Errorf("uploaded in a pause: %v; %d pauses", uploadedInPause, n.pauses)
	}
}

func TestBusyMirrorWithoutRoom(t *testing.T) {
	t.Parallel()
	const room = 32 << 20
	grow := func(n *backupNode) {
		n.must(os.Rename(n.volume("large", room)+"/file", n.path("mirror")+"/large"))
	}
	// The copy then fits, and leaves a tenth of the disk.
	crowd := func(n *backupNode) {
		free, err := tree.Free(filepath.Dir(n.worker.CopyDir))
		n.must(errors.Join(err, os.Rename(n.volume("large", int(free-room/10))+"/file", n.path("mirror")+"/large")))
	}
	for name, c := range map[string]struct {
		before, inCopy, inPause func(*backupNode)
		pauses                  int
	}{
		"crowds the disk from the start": {before: crowd, pauses: 1},
		"crowds the disk in the copy":    {inCopy: crowd, pauses: 1},
		"crowds the disk in the pause":   {inPause: crowd, pauses: 2},

		"from the start": {before: grow, pauses: 1},
		"in the pause":   {inPause: grow, pauses: 2},
		"beside another backup": {pauses: 1, before: func(n *backupNode) {
			release, err := n.worker.copyRoom.reserve(filepath.Dir(n.worker.CopyDir), 12<<20)
			n.must(errors.Join(err, os.Rename(n.volume("large", 12<<20)+"/file", n.path("mirror")+"/large")))
			n.t.Cleanup(release)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMirrorNode(t, room)
			page := n.mapped("mirror")
			if c.before != nil {
				c.before(n)
			}
			n.write(func() { page[7]++ })
			var atPause []string
			n.onPause = func() {
				if c.inPause != nil && n.pauses == 1 {
					c.inPause(n)
				}
				atPause = describeFiles(t, n.path("mirror"))
			}
			onStep := func() {}
			if c.inCopy != nil {
				onStep = sync.OnceFunc(func() { c.inCopy(n) })
			}
			backups, uploadedInPause := n.takeAndWatch(onStep, "mirror")
			if diff := cmp.Diff(atPause, describeFiles(t, n.staged(backups[0]))); diff != "" || !uploadedInPause || n.pauses != c.pauses {
				t.Errorf("uploaded in a pause: %v; %d pauses; %s", uploadedInPause, n.pauses, diff)
			}
		})
	}
}

func TestWorkEndsWhenOthersFillTheDiskOfTheCopies(t *testing.T) {
	t.Parallel()
	dir := stores.Mount(t, "ext4", 32<<20)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := whileRoom(ctx, dir, func(ctx context.Context) error {
		free, size, err := tree.Space(dir)
		if err := errors.Join(err, os.WriteFile(dir+"/other", make([]byte, free-size/10), 0o600)); err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, errNoRoom) {
		t.Errorf("the work ends with %v", err)
	}
}

func TestCopiesOfADeadDaemonAreRemoved(t *testing.T) {
	w := New(Config{CopyDir: t.TempDir()})
	if err := os.MkdirAll(w.CopyDir+"/123/mirror/_data", 0o700); err != nil {
		t.Fatal(err)
	}
	w.sweepCopies()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	isEmpty := func() bool {
		left, _ := os.ReadDir(w.CopyDir)
		return len(left) == 0
	}
	if !wait.Poll(ctx, time.Millisecond, isEmpty) {
		t.Error("the copy remains")
	}
}
