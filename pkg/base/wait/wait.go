// Package wait has the ways to wait: for a time, for a condition, and between the attempts of a retry.
// Every package but pkg/api may import it, and tests/deps refuses copies of it.
package wait

import (
	"context"
	"sync"
	"time"
)

// Sleep waits for d, or until ctx ends. It reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Poll calls done at once, and again after each interval, until it returns true. It returns false if ctx ends first.
func Poll(ctx context.Context, interval time.Duration, done func() bool) bool {
	for !done() {
		if !Sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// Until calls done at once, and again after each change, until it returns true. It returns false if ctx ends first.
// changed returns a channel that the next change closes. It is called before done, so that no change is missed.
func Until(ctx context.Context, changed func() <-chan struct{}, done func() bool) bool {
	for {
		next := changed()
		if done() {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-next:
		}
	}
}

// While returns a context that ends, with silent as its cause, when alive has not returned true for patience. It is
// for work that takes much longer on a slow machine, where a fixed deadline would report a failure. alive may block until
// its context ends.
func While(ctx context.Context, patience time.Duration, silent error, alive func(context.Context) bool) (context.Context, context.CancelFunc) {
	const looks = 10 // within patience
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(patience, func() { cancel(silent) })
	go func() {
		defer timer.Stop()
		for Sleep(ctx, patience/looks) {
			if alive(ctx) {
				timer.Reset(patience)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Signal tells any number of goroutines of a change. Its zero value is ready for use.
type Signal struct {
	mu   sync.Mutex
	next chan struct{}
}

// Changed returns a channel that the next Wake closes.
func (s *Signal) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Wake announces a change.
func (s *Signal) Wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Backoff is a pause that grows with each failure in a row, from First to Last. It reads no clock.
type Backoff struct {
	First, Last time.Duration
	Factor      int
}

// After returns the pause after a number of failures.
func (b Backoff) After(failures int) time.Duration {
	pause := b.First
	for i := 1; i < failures && pause < b.Last; i++ {
		pause *= time.Duration(b.Factor)
	}
	return min(pause, b.Last)
}
