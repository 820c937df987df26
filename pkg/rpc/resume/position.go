package resume

import (
	"bytes"
	"hash/crc32"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// overlap is how much of a task's output is read again. An engine may store standard output and standard error
// out of the order of their times.
const overlap = time.Second

// Position is how far the output of one task was read. The zero value is the start.
type Position struct {
	first, newest  time.Time // of the chunks, by the node's clock
	stdout, stderr mark
}

// mark is the position in one of a task's two outputs.
type mark struct {
	at       time.Time // of the last chunk
	sums     []uint32  // of the chunks with that time, in order
	open     bool      // the last chunk is not the end of its line
	repeats  bool      // the stream was opened again, and has not passed the mark yet
	repeated int       // how many of sums it has passed
}

// Advance reports whether a chunk is new, and moves the position behind it.
func (p *Position) Advance(chunk *api.LogChunk) bool {
	if chunk.At.IsZero() { // such as a manager's notice
		return true
	}
	m, sum := &p.stdout, crc32.ChecksumIEEE(chunk.Data)
	if chunk.Stderr {
		m = &p.stderr
	}
	if m.repeats && m.covers(chunk.At, sum) {
		return false
	}
	if !chunk.At.Equal(m.at) {
		m.at, m.sums = chunk.At, m.sums[:0]
	}
	m.sums, m.open, m.repeats = append(m.sums, sum), !bytes.HasSuffix(chunk.Data, []byte("\n")), false
	if p.first.IsZero() {
		p.first = chunk.At
	}
	p.newest = later(p.newest, chunk.At)
	return true
}

// covers reports whether a chunk is at or before the mark. Chunks with the mark's time are compared, not
// counted: --tail may have left out the first ones.
func (m *mark) covers(at time.Time, sum uint32) bool {
	if !at.Equal(m.at) || m.repeated == len(m.sums) {
		return at.Before(m.at)
	}
	if sum == m.sums[m.repeated] {
		m.repeated++
	}
	return true
}

// Rewind returns the time from which to read again, or zero if nothing was read. Advance then rejects the chunks
// that it has seen.
func (p *Position) Rewind() time.Time {
	from := later(p.first, p.newest.Add(-overlap))
	for _, m := range []*mark{&p.stdout, &p.stderr} {
		if m.repeats, m.repeated = true, 0; m.at.IsZero() {
			m.at = p.first
		}
		if m.open && m.at.Before(from) { // all parts of a long line have its time
			from = m.at
		}
	}
	return from
}

func later(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
