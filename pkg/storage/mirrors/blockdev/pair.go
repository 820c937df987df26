package blockdev

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// pair is the primary's work with one second copy, for as long as their link holds. This file has the tokens, the
// clearing of marks and the comparison of one region. catch_up.go and repair.go use them.
type pair struct {
	ctx      context.Context // ends with the link
	fail     func(error)     // ends the link
	epoch    uint64
	size     int64
	disk     disk
	marks    *marks
	marker   *marker
	quorum   *quorum
	findings *findings

	mu     sync.Mutex // for peer, buffer and the marker's held regions
	peer   *peer
	buffer []byte // of a region

	// foreign has the regions in which the second copy has writes of its own. It is nil in a join without a shared token.
	foreign regionSet
}

func (p *pair) call(c call) (answer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peer.call(c, nil)
}

// close frees the buffer. The link must have ended.
func (p *pair) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = unix.Munmap(p.buffer)
	p.buffer = nil
}

// renew gives both copies a new token. If it is cut short, the primary has both the new one and previous.
func (p *pair) renew(kind callKind, previous Token, second Tokens) error {
	next := p.marks.tokens.next(second, p.epoch)
	if err := p.marks.setTokens(Tokens{Held: previous, Offered: next}); err != nil {
		return diskFault(err)
	}
	if _, err := p.call(call{Kind: kind, Token: next}); err != nil {
		return err
	}
	return diskFault(p.marks.setTokens(Tokens{Held: next}))
}

// clearMarks clears the marks of the regions that have rested, or with all, of each region without a write in progress.
// The renewal also proves that the flush has gone to the second copy: the sink gets nothing while the link is open.
func (p *pair) clearMarks(all bool) error {
	resting, wasWritten := p.marker.sweep(all)
	if resting.count() == 0 && !wasWritten {
		return nil
	}
	if err := p.quorum.flush(p.ctx); err != nil {
		return err
	}
	if err := p.renew(callRenew, p.marks.tokens.Held, Tokens{}); err != nil {
		return err
	}
	return p.marker.unmark(resting)
}

// scanKind says why the regions are compared.
type scanKind int

const (
	joining   scanKind = iota // the second copy is stale, so differences are expected
	comparing                 // it is current, so a difference is damage
)

// equalised says what equalise has found in a region.
type equalised struct {
	patched pieceSet // the pieces that were overwritten in the second copy
	sent    pieceSet // the patched pieces that crossed the link; a piece of zeroes is not sent
	scans   int      // of the second copy's node
}

// equalise holds a region's writes, compares it, and overwrites the pieces of the second copy that differ.
func (p *pair) equalise(r region, kind scanKind) (result equalised, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil { // the buffer may be gone
		return result, context.Cause(p.ctx)
	}
	err = p.marker.whileHeld(p.ctx, regionRange{r, r}, func() (err error) {
		result, err = p.equaliseHeld(r, kind)
		return err
	})
	return result, err
}

func (p *pair) equaliseHeld(r region, kind scanKind) (result equalised, _ error) {
	if err := p.peer.ask(call{Kind: callSums, Region: r}, nil); err != nil {
		return result, err
	}
	unreadable := p.disk.readRegion(r, p.buffer) // while the other disk reads too
	own := sumsOf(p.buffer)
	second, err := p.peer.hear()
	if err != nil {
		return result, err
	}
	if second.Sums == nil {
		return result, errors.New("the second copy has sent no sums")
	}
	if unreadable != 0 {
		if err := p.rereadPieces(r, unreadable, kind); err != nil {
			return result, err
		}
		own = sumsOf(p.buffer)
	}

	differ := own.differences(second.Sums) &^ second.Unreadable
	result = equalised{patched: differ | second.Unreadable, scans: second.Scans}
	if result.patched == 0 {
		return result, nil
	}
	result.sent = result.patched &^ own.zeroes()
	patch := call{Kind: callPatch, Region: r, Data: result.sent, Zeroes: result.patched &^ result.sent}
	if kind == comparing {
		patch.Save, patch.Flush = differ, true
		p.findings.differed(r, differ)
		if err := p.marker.markDamaged(r); err != nil { // if the patch fails, so does the next join
			return result, err
		}
	}
	if _, err := p.peer.call(patch, p.buffer); err != nil {
		return result, err
	}
	if second.Unreadable != 0 {
		p.findings.repairedSecond()
	}
	return result, nil
}

// unreadableError says that the primary cannot read a block, and that no current copy has it.
type unreadableError struct{ offset int64 }

func (e unreadableError) Error() string {
	return fmt.Sprintf("the primary cannot read the block at %d of its image", e.offset)
}

// rereadPieces fills pieces of the buffer that could not be read at once.
func (p *pair) rereadPieces(r region, pieces pieceSet, kind scanKind) error {
	for from, to := range pieces.runs() {
		if err := p.repairHeld(p.buffer[from:to], r.offset()+int64(from), kind); err != nil {
			return err
		}
	}
	return nil
}
