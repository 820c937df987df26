package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// flushInterval bounds the age of what programs have not flushed, with SelfFlush.
const flushInterval = 400 * time.Millisecond

// flushOften flushes the file system until ctx ends. That costs an idle volume no request.
func (p *primary) flushOften(ctx context.Context) {
	wait.Poll(ctx, flushInterval, func() bool {
		p.flush()
		return false
	})
}

// flush ignores errors: watch notices a file system that has shut down.
func (p *primary) flush() {
	if dir, err := os.Open(p.MountPoint); err == nil {
		_ = unix.Syncfs(int(dir.Fd()))
		dir.Close()
	}
}

// watch notes how full the file system is, and ends the process if XFS has shut down.
func (p *primary) watch(ctx context.Context) {
	wait.Poll(ctx, time.Second, func() bool {
		used, total, err := measure(p.MountPoint)
		switch {
		case ctx.Err() != nil: // the volume may be unmounted by now
		case err != nil:
			wait.Sleep(p.life, time.Second) // the end of a program or an error of the disk is the better reason
			p.end(fmt.Errorf("the file system has shut down: %w", err))
		default:
			p.mu.Lock()
			p.status.Used, p.status.Total = used, total
			p.mu.Unlock()
		}
		return false
	})
}

// measure returns the bytes of a mounted file system. It fails if XFS has shut down, which statfs alone does not notice.
func measure(dir string) (used, total int64, _ error) {
	if err := unix.Stat(dir, new(unix.Stat_t)); err != nil {
		return 0, 0, err
	}
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return 0, 0, err
	}
	return int64(system.Blocks-system.Bavail) * system.Frsize, int64(system.Blocks) * system.Frsize, nil
}

// hangs reports whether the local disk has stopped answering. A second copy that stalls breaks its link in half that
// time, and after that, writes wait by design. The caller holds p.mu.
func (p *primary) hangs() bool {
	waited := max(p.export.reads.waited(), p.export.writes.waited())
	return p.status.State != Broken && min(waited, time.Since(p.stateSince)) > 2*p.Stall
}

// trim turns the free blocks into zeroes, which no join sends. It does nothing while another trim runs.
func (p *primary) trim() {
	if !p.trimming.TryLock() {
		return
	}
	defer p.trimming.Unlock()
	if out, err := exec.CommandContext(p.mounted, "fstrim", p.MountPoint).CombinedOutput(); err != nil && p.mounted.Err() == nil {
		fmt.Fprintf(os.Stderr, "trim the mirror at %s: %v: %s\n", p.MountPoint, err, out)
	}
}

// beginComparison trims the volume, and compares its copies. The caller holds p.mu.
func (p *primary) beginComparison() error {
	copies := p.current
	switch {
	case copies == nil:
		return errors.New("the mirror has no current second copy that it can compare")
	case p.status.Comparing:
		return nil
	}
	p.status.Comparing = true
	p.users.Go(func() {
		p.trim()
		err := copies.compare(p.lostBlock)
		if err != nil {
			copies.fail(err)
		}
		p.findings.endComparison(p.mounted, p.MountPoint, err == nil)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.status.Comparing = false
	})
	return nil
}

// repairRead fills a buffer that a read of the image could not fill.
func (p *primary) repairRead(data []byte, offset int64) (err error) {
	p.mu.Lock()
	copies := p.current
	p.mu.Unlock()
	if copies != nil {
		err = copies.repair(data, offset)
	} else if unreadable := p.disk.readBlocks(data, offset); len(unreadable) > 0 {
		err = unreadableError{unreadable[0]}
	}
	if unreadable, is := errors.AsType[unreadableError](err); is {
		go p.lostBlock(unreadable) // that reads the volume too
	} else if err != nil {
		copies.fail(err)
	}
	return err
}

func (p *primary) lostBlock(block unreadableError) {
	p.findings.unreadable(p.mounted, p.MountPoint, block.offset)
}
