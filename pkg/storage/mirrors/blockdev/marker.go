package blockdev

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// markAhead is the number of regions that are marked ahead of a stream of writes, to spare flushes.
const markAhead = 32

// marker knows the primary's writes. No write begins before the marks of its regions are on the disk, or while another
// write to one of its bytes is in progress: each copy would choose its own order for the two.
type marker struct {
	mu      sync.Mutex
	changed wait.Signal
	marks   *marks
	size    int64
	writing []byteRange  // a range for each write in progress
	held    *regionRange // new writes to these regions wait
	// recent has the regions that were written to since the last sweep, and earlier those of the period before.
	recent, earlier regionSet
	touched         touched
}

func newMarker(m *marks, size int64) *marker {
	return &marker{marks: m, size: size, recent: newRegionSet(size), earlier: newRegionSet(size), touched: touched{}}
}

// lockWhen takes the lock as soon as ready holds with it. After an error, the lock is not taken.
func (m *marker) lockWhen(ctx context.Context, ready func() bool) error {
	tryLock := func() bool {
		m.mu.Lock()
		if ready() {
			return true
		}
		m.mu.Unlock()
		return false
	}
	if !tryLock() && !wait.Until(ctx, m.changed.Changed, tryLock) {
		return context.Cause(ctx)
	}
	return nil
}

// beginWrite returns when a write may go to the disks. The caller passes the result to endWrite.
func (m *marker) beginWrite(ctx context.Context, offset, length int64) (byteRange, error) {
	write := byteRange{offset, length}
	if err := m.lockWhen(ctx, func() bool { return m.mayBegin(write) }); err != nil {
		return write, err
	}
	defer m.mu.Unlock()
	s := write.regions()
	if !m.marks.regions.hasRange(s) {
		marked := s
		if continuesStream := s.last > 0 && offset <= s.last.offset() && m.marks.regions.has(s.last-1); continuesStream {
			marked.last = min(s.last+markAhead, regionAt(m.size-1))
		}
		if err := m.mark(marked); err != nil {
			return write, err
		}
	}
	m.recent.addRange(s)
	m.touched.add(offset, length)
	m.writing = append(m.writing, write)
	return write, nil
}

// mayBegin needs m.mu.
func (m *marker) mayBegin(write byteRange) bool {
	isHeld := m.held != nil && m.held.overlaps(write.regions())
	return !isHeld && !slices.ContainsFunc(m.writing, write.overlaps)
}

// mark needs m.mu.
func (m *marker) mark(s regionRange) error {
	for r := s.first; r <= s.last; r++ {
		if !m.marks.regions.has(r) {
			m.touched.begin(r)
		}
	}
	m.recent.addRange(s)
	return diskFault(m.marks.mark(s))
}

// markDamaged marks a region in which the copies differ without a write.
func (m *marker) markDamaged(r region) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.mark(regionRange{r, r})
	delete(m.touched, r)
	return err
}

// isOlderThanMark reports whether the block at an offset is known to be unchanged since its region got its mark.
func (m *marker) isOlderThanMark(offset int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.touched.spares(offset)
}

// endWrite notes that both legs of the quorum have finished a write.
func (m *marker) endWrite(write byteRange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.writing, write)
	m.writing = slices.Delete(m.writing, i, i+1)
	m.recent.addRange(write.regions())
	m.changed.Wake()
}

// whileHeld calls use while nothing writes to some regions. Only one goroutine at a time may call it.
func (m *marker) whileHeld(ctx context.Context, s regionRange, use func() error) error {
	m.setHeld(&s)
	defer m.setHeld(nil)
	isInside := func(write byteRange) bool { return s.overlaps(write.regions()) }
	if err := m.lockWhen(ctx, func() bool { return !slices.ContainsFunc(m.writing, isInside) }); err != nil {
		return err
	}
	m.mu.Unlock()
	return use()
}

func (m *marker) setHeld(s *regionRange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = s
	m.changed.Wake()
}

// marked returns the marked regions.
func (m *marker) marked() regionSet {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.marks.regions)
}

// sweep begins a new period. It returns the marked regions that have rested for the last two, or with all, each one
// without a write in progress. wasWritten says whether the last period had any write.
func (m *marker) sweep(all bool) (resting regionSet, wasWritten bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	resting, wasWritten = slices.Clone(m.marks.regions), m.recent.count() > 0
	if !all {
		resting.remove(m.recent)
		resting.remove(m.earlier)
	}
	m.recent, m.earlier = m.earlier, m.recent
	clear(m.recent)
	for _, write := range m.writing {
		m.recent.addRange(write.regions())
	}
	resting.remove(m.recent)
	return resting, wasWritten
}

// unmark clears the marks of the resting regions from the last sweep. A region with a later write keeps its mark.
// Both disks must have been flushed after that sweep.
func (m *marker) unmark(resting regionSet) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	resting.remove(m.recent)
	maps.DeleteFunc(m.touched, func(r region, _ blockSet) bool { return resting.has(r) })
	return diskFault(m.marks.unmark(resting))
}

func (m *marker) imageSize() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.size
}

// grow follows an image that has grown.
func (m *marker) grow(size int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.size, m.recent, m.earlier = size, m.recent.resized(size), m.earlier.resized(size)
	return diskFault(m.marks.resize(size))
}
