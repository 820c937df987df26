package agent

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// cell holds a value that one goroutine sets and others wait for.
type cell[T any] struct {
	mu      sync.Mutex
	value   T
	changes wait.Signal
}

// Get returns the value and a channel that closes on the next Set.
func (c *cell[T]) Get() (T, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value, c.changes.Changed()
}

func (c *cell[T]) Set(v T) { c.Update(func(T) T { return v }) }

// Update replaces the value by fn's result. fn must not modify what the old value
// refers to, because other goroutines read it.
func (c *cell[T]) Update(fn func(T) T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value = fn(c.value)
	c.changes.Wake()
}

// Await returns the first value that is ok, or an error when ctx ends.
func (c *cell[T]) Await(ctx context.Context, ok func(T) bool) (T, error) {
	for {
		value, changed := c.Get()
		if ok(value) {
			return value, nil
		}
		select {
		case <-ctx.Done():
			return value, ctx.Err()
		case <-changed:
		}
	}
}

// signal wakes one waiting goroutine. Signals that nobody has received yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// limit is how many operations may run at the same time. Each takes a place.
type limit chan struct{}

// take waits for a place, which release frees. The place is also freed after patience, because
// the operation may hang.
func (l limit) take(ctx context.Context, patience time.Duration) (release func(), err error) {
	select {
	case l <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	free := sync.OnceFunc(func() { <-l })
	timer := time.AfterFunc(patience, free)
	return func() { timer.Stop(); free() }, nil
}

// retryDelay separates a failed attempt from the next one.
const retryDelay = 500 * time.Millisecond

// failure is the last error of an operation that is retried. It lets the log show a lasting
// error once instead of twice a second.
type failure struct{ last string }

// isNew records the result of an attempt. It returns true for an error that differs from
// the previous attempt's.
func (f *failure) isNew(err error) bool {
	previous := f.last
	f.last = ""
	if err != nil {
		f.last = err.Error()
	}
	return f.last != "" && f.last != previous
}
