package blockdev

import (
	"errors"
	"time"
)

// repair fills data like a read of the image. It takes unreadable blocks from the second copy, which must be current.
func (p *pair) repair(data []byte, offset int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.marker.whileHeld(p.ctx, regionsOf(offset, int64(len(data))), func() error { return p.repairHeld(data, offset, comparing) })
}

// repairHeld also writes the blocks that it has taken, which makes a disk replace its bad sectors.
func (p *pair) repairHeld(data []byte, offset int64, kind scanKind) error {
	for _, at := range p.disk.readBlocks(data, offset) {
		if kind == joining && !p.staleCopyHas(at) {
			return unreadableError{at}
		}
		block := data[at-offset:][:blockSize]
		err := p.peer.readBlock(block, at)
		if errors.Is(err, errUnreadableThere) {
			return unreadableError{at}
		}
		if err != nil {
			return err
		}
		if _, err := p.disk.WriteAt(block, at); err != nil {
			return diskFault(err)
		}
		if err := p.disk.Sync(); err != nil {
			return diskFault(err)
		}
		p.findings.repairedPrimary()
	}
	return nil
}

// staleCopyHas reports whether the second copy has the present content of a block before its join has ended.
func (p *pair) staleCopyHas(offset int64) bool {
	return p.foreign != nil && !p.foreign.has(regionAt(offset)) && p.marker.isOlderThanMark(offset)
}

// compare reads all that either copy has ever written, and makes the copies equal and readable.
// It goes on past a block that neither can read, and passes that to lost.
func (p *pair) compare(lost func(unreadableError)) error {
	setScanning(true)
	defer setScanning(false)
	second, err := p.call(call{Kind: callWritten})
	if err != nil {
		return err
	}
	todo := p.disk.written(p.size)
	todo.add(second.Regions)
	for r := range todo.within(p.size) {
		began := time.Now()
		result, err := p.equalise(r, comparing)
		if unreadable, is := errors.AsType[unreadableError](err); is {
			lost(unreadable)
		} else if err != nil {
			return err
		}
		pace(p.ctx, began, compareRate, result.patched.bytes(), result.scans)
	}
	return nil
}
