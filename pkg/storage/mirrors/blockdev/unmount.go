package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// stopPatience limits the unmount of a check, and an unmount after a stop signal: the machine shuts down, and no
	// daemon may be left to release waiting writes. After it, the volume ends as in a power cut.
	stopPatience = time.Minute
	// holderPatience is how long a flushed volume waits for processes that still have it open.
	holderPatience = 5 * time.Second
	// holderSearchDelay spares the search for processes that let go at once.
	holderSearchDelay = time.Second
	// removalPatience is for the kernel to remove a loop device. A program that has the device open prevents that.
	removalPatience = time.Second
)

// unmount returns when the data is flushed and a current second copy needs no resync, or when ctx ends.
// ctx must end with p.life.
func (p *primary) unmount(ctx context.Context, undo func()) error {
	p.fuse.mayEnd.Store(true)
	done := make(chan error, 1)
	go func() { done <- p.handOver(ctx, undo) }() // its system calls may wait for the volume until the programs end
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
	}
	if cause := context.Cause(p.life); errors.As(cause, new(fault)) {
		return cause
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// handOver flushes the volume, ends its file system, and waits for the end of the marks.
func (p *primary) handOver(ctx context.Context, undo func()) error {
	p.upkeep.Wait()
	p.flush()
	undo()
	// XFS flushes the disks only if its log has news. An error means that the process ends anyway.
	_ = p.quorum.flush(ctx)
	device, err := os.Open(p.device) // while it is open, its name cannot pass to another file
	if err != nil {
		return err
	}
	defer device.Close()
	_ = detach(p.MountPoint) // a mount that stays counts as a holder
	isHeld := !p.awaitHolders(ctx)
	if err := p.export.refuseWrites(ctx); err != nil {
		return err
	}
	close(p.unmounted)
	wait.Poll(ctx, quickly, p.hasSettled)
	if isHeld {
		return shutDownXFS(p.device, openDir)
	}
	device.Close()
	select {
	case <-p.fuse.ended:
	case <-time.After(removalPatience):
	}
	return nil
}

// awaitHolders reports whether the detached file system has ended within holderPatience. It names the holders in the status.
func (p *primary) awaitHolders(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, holderPatience)
	defer cancel()
	search := time.AfterFunc(holderSearchDelay, func() {
		holders := findHolders(ctx, p.device)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.status.Held, p.status.Holders = true, holders
	})
	defer search.Stop()
	return wait.Poll(ctx, quickly, func() bool { return !hasFileSystem(p.device) })
}

// hasFileSystem reports whether a file system may still use a device. That can outlast all its mounts.
func hasFileSystem(device string) bool {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_EXCL, 0)
	if err != nil {
		return true
	}
	f.Close()
	return false
}

// shutDownXFS makes each call on a device's detached file system fail with EIO. Otherwise the page cache would go on
// serving old data, and accepting writes. The device must refuse writes, so that nothing here waits for a disk.
func shutDownXFS(device, dir string) error {
	const goingDown, noLogFlush = 0x8004587d, 2 // XFS_IOC_GOINGDOWN
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if mountXFS(device, dir, 0) != nil { // the file system has ended meanwhile, and a new one cannot write
		return nil
	}
	defer func() { _ = detach(dir) }() // Clear tries again
	top, err := os.Open(dir)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(top.Fd()), goingDown, noLogFlush)
		top.Close()
	}
	if err != nil && !errors.Is(err, unix.EIO) { // a refused write has shut it down already
		return fmt.Errorf("shut down the file system of %s: %w", device, err)
	}
	return nil
}

// hasSettled reports whether no join is left that will clear the marks.
func (p *primary) hasSettled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil {
		return true
	}
	if !p.joining.TryLock() {
		return false
	}
	p.joining.Unlock()
	return true
}
