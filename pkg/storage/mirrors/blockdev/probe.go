package blockdev

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// A join makes the second copy unusable until its end, and cannot end if the primary is unable to read a marked block.
// So the primary probes its marked regions before it invites anyone.

// probePauses separate the attempts to read a bad sector. A write, or a trim after the file's deletion, mends it.
var probePauses = wait.Backoff{First: 500 * time.Millisecond, Last: 30 * time.Second, Factor: 2}

// beginProbe sets Status.Probed as soon as all marked regions are readable. The caller holds p.mu.
func (p *primary) beginProbe() {
	if p.endProbe != nil {
		return
	}
	ctx, end := context.WithCancel(p.mounted)
	p.endProbe = end
	go func() {
		if err := p.probe(ctx); err != nil {
			p.end(err)
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if ctx.Err() == nil {
			p.status.Probed = true
		}
	}()
}

// probe waits for each marked region until a join could read it, or ctx ends.
func (p *primary) probe(ctx context.Context) error {
	buffer, err := newBuffer(regionSize)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(buffer) }()
	for r := range p.marker.marked().within(p.marker.imageSize()) {
		for failures := 1; ctx.Err() == nil; failures++ {
			block, isLost := p.findLostBlock(r, buffer)
			if !isLost {
				break
			}
			p.lostBlock(block)
			p.trim() // the block may be free
			wait.Sleep(ctx, probePauses.After(failures))
		}
	}
	return nil
}

// findLostBlock returns an unreadable block of a region that a stale copy cannot replace.
func (p *primary) findLostBlock(r region, buffer []byte) (_ unreadableError, found bool) {
	for from, to := range p.disk.readRegion(r, buffer).runs() {
		for _, at := range p.disk.readBlocks(buffer[from:to], r.offset()+int64(from)) {
			if !p.marker.isOlderThanMark(at) {
				return unreadableError{at}, true
			}
		}
	}
	return unreadableError{}, false
}
