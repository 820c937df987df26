package history

import (
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// flushInterval is the longest time for which samples are in memory only.
const flushInterval = time.Minute

// ring has the steps of one resolution, each in a file. A step's time selects its file, so a new step
// overwrites the step from one span earlier. Nothing is deleted by age. A wrong clock therefore loses
// only the steps that are overwritten while it is wrong.
type ring struct {
	dir        string
	step, span time.Duration

	mu      sync.Mutex
	start   time.Time    // of the present step
	present map[key]sums // nil before the first sample
	unsaved int          // samples
}

func (r *ring) add(at time.Time, sample map[key]sums) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if start := at.Truncate(r.step); r.present == nil || !start.Equal(r.start) {
		err = r.save()
		r.start, r.present, r.unsaved = start, make(map[key]sums, len(sample)), 0
		r.load(start, func(k key, s sums) { r.present[k] = s }) // from before a restart
	}
	for k, s := range sample {
		s.add(r.present[k])
		r.present[k] = s
	}
	if r.unsaved++; err == nil && time.Duration(r.unsaved)*Interval >= min(r.step, flushInterval) {
		err = r.save()
	}
	return err
}

func (r *ring) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.save()
}

// read calls each for the series of the step with this start.
func (r *ring) read(start time.Time, each func(key, sums)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !start.Equal(r.start) {
		r.load(start, each)
		return
	}
	for k, s := range r.present {
		each(k, s)
	}
}

func (r *ring) file(start time.Time) string {
	steps := uint64(r.span/r.step) + 1 // a span begins and ends within a step
	return filepath.Join(r.dir, strconv.FormatUint(uint64(start.Unix()/int64(r.step.Seconds()))%steps, 10))
}

// load reads a step's file. A file that is missing, damaged or from another time has no series.
func (r *ring) load(start time.Time, each func(key, sums)) {
	if r.dir != "" {
		decodeStep(readAtMost(r.file(start), maxStepSize), start, each)
	}
}

func (r *ring) save() error {
	if r.unsaved == 0 || r.dir == "" {
		return nil
	}
	if err := overwrite(r.file(r.start), encodeStep(r.start, r.present)); err != nil {
		return fmt.Errorf("write the history: %w", err)
	}
	r.unsaved = 0
	return nil
}
