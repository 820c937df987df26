// Package keyed has a lock for each key.
package keyed

import (
	"context"
	"sync"
)

// Mutex is one lock per key. The zero value is ready to use.
type Mutex struct {
	held sync.Map // by key: a channel that is closed on unlock
}

// Lock waits for the key's lock until ctx ends. unlock must be called once.
func (l *Mutex) Lock(ctx context.Context, key string) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		busy, taken := l.held.LoadOrStore(key, mine)
		if !taken {
			return func() { l.held.Delete(key); close(mine) }, nil
		}
		select {
		case <-busy.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Held returns the number of keys that are locked.
func (l *Mutex) Held() (keys int) {
	for range l.held.Range {
		keys++
	}
	return keys
}
