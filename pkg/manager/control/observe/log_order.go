package observe

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// orderPatience is how long chunks wait for earlier ones of a source that sends nothing.
const orderPatience = 5 * time.Second

// logOrder sends the output of several sources in the order of its times. A chunk waits while another
// source may still have an earlier one. Chunks without a time are sent at once.
type logOrder struct {
	mu      sync.Mutex
	send    func(*api.LogChunk) error
	err     error // of send
	feeds   []*logFeed
	waiting []waitingChunk // earliest first; at most one of each source
	holding int            // feeds for which the waiting chunks wait
	moved   time.Time      // when a chunk was sent, or the first began to wait
	timer   *time.Timer
}

// logFeed is one source. Its methods must not be called at the same time.
type logFeed struct {
	order   *logOrder
	index   int
	behind  bool // it may have chunks that are earlier than those of others
	waiting bool // it has a chunk in order.waiting
	sent    chan error
}

type waitingChunk struct {
	*api.LogChunk
	from *logFeed
}

// newLogOrder returns an order without sources. The caller must stop its timer.
func newLogOrder(send func(*api.LogChunk) error) *logOrder {
	o := &logOrder{send: send}
	o.timer = time.AfterFunc(orderPatience, o.giveUp)
	return o
}

// join adds a source. Add all sources of a group before any of them sends.
func (o *logOrder) join() *logFeed {
	o.mu.Lock()
	defer o.mu.Unlock()
	f := &logFeed{order: o, index: len(o.feeds), sent: make(chan error, 1)}
	o.feeds = append(o.feeds, f)
	f.set(true, false)
	return f
}

// latecomer returns a source for which no other waits.
func (o *logOrder) latecomer() *logFeed { return &logFeed{order: o, sent: make(chan error, 1)} }

// say sends a chunk, and returns when it was sent.
func (f *logFeed) say(chunk *api.LogChunk) error { return f.put(chunk, false) }

// current sends a chunk, and says that later chunks are new: others need not wait for them.
func (f *logFeed) current(chunk *api.LogChunk) error { return f.put(chunk, true) }

// caughtUp says that the source has no past chunks any more.
func (f *logFeed) caughtUp() { _ = f.put(nil, true) } // fails only with a chunk

func (f *logFeed) put(chunk *api.LogChunk, current bool) error {
	o := f.order
	o.mu.Lock()
	waits := chunk != nil && !chunk.At.IsZero()
	if waits {
		if len(o.waiting) == 0 {
			o.moved = time.Now()
			o.timer.Reset(orderPatience)
		}
		at, _ := slices.BinarySearchFunc(o.waiting, waitingChunk{chunk, f}, waitingChunk.compare)
		o.waiting = slices.Insert(o.waiting, at, waitingChunk{chunk, f})
	}
	f.set(f.behind && !current, waits)
	o.advance()
	var err error
	if !waits && chunk != nil {
		err = o.pass(chunk)
	}
	o.mu.Unlock()
	if waits {
		err = <-f.sent
	}
	return err
}

// set changes the source's state, and counts it.
func (f *logFeed) set(behind, waiting bool) {
	if f.holds() {
		f.order.holding--
	}
	f.behind, f.waiting = behind, waiting
	if f.holds() {
		f.order.holding++
	}
}

// holds reports whether the chunks of others have to wait for the source.
func (f *logFeed) holds() bool { return f.behind && !f.waiting }

// advance sends the chunks for which no earlier one is missing.
func (o *logOrder) advance() {
	for o.holding == 0 && len(o.waiting) > 0 {
		next := o.waiting[0]
		o.waiting = slices.Delete(o.waiting, 0, 1)
		next.from.sent <- o.pass(next.LogChunk)
		next.from.set(next.from.behind, false)
		o.moved = time.Now()
	}
}

// pass sends a chunk, if no earlier one has failed.
func (o *logOrder) pass(chunk *api.LogChunk) error {
	if o.err == nil {
		o.err = o.send(chunk)
	}
	return o.err
}

// giveUp stops waiting for sources that send nothing.
func (o *logOrder) giveUp() {
	if !o.mu.TryLock() { // the reader is slow, not a source
		o.timer.Reset(orderPatience)
		return
	}
	defer o.mu.Unlock()
	if len(o.waiting) == 0 {
		return
	}
	if rest := orderPatience - time.Since(o.moved); rest > 0 {
		o.timer.Reset(rest)
		return
	}
	for _, f := range o.feeds {
		if f.holds() {
			f.set(false, false)
		}
	}
	o.advance()
}

// compare sorts chunks by time, then by source.
func (c waitingChunk) compare(other waitingChunk) int {
	return cmp.Or(c.At.Compare(other.At), cmp.Compare(c.from.index, other.from.index))
}
