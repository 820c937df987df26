package faults

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// A write that is in progress when a join begins must reach the second copy. A slow disk keeps it in progress
// until the join reads its neighbours.
func TestJoinDuringSlowWrite(t *testing.T) {
	t.Parallel()
	const joins, writeTime = 3, 100 * time.Millisecond
	w := newWorld(t, options{selfFlush: true})
	primary := w.machine(w.leader.record().Primary.Node)
	alone := func() bool { return !w.leader.record().Current }
	primary.disk.change(func() {
		primary.disk.fails = func(command uint16) bool {
			if command == nbdWrite && alone() {
				time.Sleep(writeTime)
			}
			return false
		}
	})
	ctx, stop := context.WithCancel(t.Context())
	var writer errgroup.Group
	writer.Go(func() error {
		return appendBlocks(ctx, filepath.Join(primary.engine.content(volumeName), "blocks"), alone)
	})
	defer func() {
		stop()
		w.must(writer.Wait())
	}()
	for range joins {
		before := w.leader.record()
		w.machine(before.Second.Node).kill("run-mirror")
		w.await("the end of the link", func() bool { return w.leader.record().Epoch > before.Epoch })
		w.awaitHealth()
	}
}

// appendBlocks writes one new block after the other while wanted holds, past the page cache, until ctx ends.
func appendBlocks(ctx context.Context, path string, wanted func() bool) error {
	data, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned for direct I/O
	if err != nil {
		return err
	}
	defer unix.Munmap(data)
	copy(data, bytes.Repeat([]byte{'x'}, blockSize))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|unix.O_DIRECT, 0o600)
	if err != nil {
		return err
	}
	wait.Poll(ctx, time.Millisecond, func() bool {
		for err == nil && ctx.Err() == nil && wanted() {
			_, err = f.Write(data)
		}
		return err != nil
	})
	return errors.Join(err, f.Close())
}

// A fill from nothing copies the resting regions first. Commits need no second copy meanwhile, and still reach it.
func TestCommitsPassAFill(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	primary.writeNoise("data", 32*mib)
	w.awaitNoMarks()
	status := func() blockdev.Status {
		status, _ := primary.volume().Status()
		return status
	}
	// The second disk crawls from the first region of the file on, so the commit meets the first pass.
	var crawls atomic.Bool
	crawls.Store(true)
	second.disk.change(func() {
		second.disk.fails = func(uint16) bool {
			if now := status(); crawls.Load() && now.State == blockdev.Filling && now.Sent > mib {
				time.Sleep(50 * time.Millisecond)
			}
			return false
		}
	})
	before := status().Epoch
	w.must(os.RemoveAll(filepath.Dir(second.copyFile("marks"))))
	var filling blockdev.Status
	w.await("the fill", func() bool { filling = status(); return filling.Epoch > before && filling.Sent > 2*mib })

	var content block
	copy(content[:], "written during the fill")
	f, err := os.OpenFile(primary.file("data"), os.O_WRONLY|os.O_SYNC, 0)
	w.must(err)
	_, err = f.Write(content[:])
	w.must(errors.Join(err, f.Close()))
	hasArrived := second.disk.has(&content)
	if now := status(); hasArrived && now.Epoch == filling.Epoch && now.Sent < 16*mib {
		t.Error("the commit has waited for the second disk")
	}
	crawls.Store(false)
	w.awaitHealth()
	if !second.disk.has(&content) {
		t.Error("the second copy lacks the commit")
	}
}
