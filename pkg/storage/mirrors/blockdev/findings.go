package blockdev

import (
	"context"
	"sync"
	"time"
)

// Findings is what a primary's process has found in the two copies since its start. A zero time means never.
type Findings struct {
	Compared time.Time `json:",omitzero"` // a comparison has ended
	// Differed: a comparison has found different data, and the second copy has got the primary's.
	Differed Damage `json:",omitzero"`
	// Unreadable: the primary could not read a block, and no current copy had it.
	Unreadable Damage `json:",omitzero"`
	// A block of that copy was unreadable, and the other copy has replaced it.
	RepairedPrimary, RepairedSecond time.Time `json:",omitzero"`
}

// Damage names some of the files that have damaged blocks. Blocks of directories and free ones have no name.
type Damage struct {
	At    time.Time
	Files []string `json:",omitempty"` // paths in the image
}

// mostPlaces bounds the damaged places whose files are looked for.
const mostPlaces = 64

// findings collects the Findings.
type findings struct {
	mu        sync.Mutex
	found     Findings
	differing []span // of the present comparison
	searching bool   // for the files of an unreadable block
}

func (f *findings) get() Findings {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.found
}

func (f *findings) edit(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *findings) repairedPrimary() { f.edit(func() { f.found.RepairedPrimary = time.Now().UTC() }) }
func (f *findings) repairedSecond()  { f.edit(func() { f.found.RepairedSecond = time.Now().UTC() }) }

// differed notes the first difference of a comparison at once, because the process may end before the comparison does.
func (f *findings) differed(r region, pieces pieceSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for from, to := range pieces.runs() {
		if len(f.differing) == 0 {
			f.found.Differed = Damage{At: time.Now().UTC()}
		}
		if len(f.differing) < mostPlaces {
			f.differing = append(f.differing, span{r.offset() + int64(from), r.offset() + int64(to)})
		}
	}
}

// endComparison names the files that have differed, in the volume that is mounted at dir.
func (f *findings) endComparison(ctx context.Context, dir string, isComplete bool) {
	var differing []span
	f.edit(func() { differing, f.differing = f.differing, nil })
	files := filesAt(ctx, dir, differing)
	f.edit(func() {
		if len(differing) > 0 {
			f.found.Differed.Files = files
		}
		if isComplete {
			f.found.Compared = time.Now().UTC()
		}
	})
}

// unreadable notes a block with its file. It does nothing while it looks for another block's file, or within a
// minute after that: a program may try again and again.
func (f *findings) unreadable(ctx context.Context, dir string, offset int64) {
	var skips bool
	f.edit(func() {
		skips = f.searching || time.Since(f.found.Unreadable.At) < time.Minute
		f.searching = f.searching || !skips
	})
	if skips {
		return
	}
	files := filesAt(ctx, dir, []span{{offset, offset + blockSize}})
	f.edit(func() {
		f.found.Unreadable = Damage{At: time.Now().UTC(), Files: files}
		f.searching = false
	})
}
