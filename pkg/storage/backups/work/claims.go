package work

import (
	"context"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// Claims keeps running work apart: two holders that have a claim in common do not run at the same time.
type Claims[C comparable] struct {
	mu      sync.Mutex
	holders []*holder[C]
}

type holder[C any] struct {
	claims   []C
	done     chan struct{}
	progress api.Progress
}

// TryStart takes the claims, or returns a channel that is closed when the work in the way has ended. The caller
// calls finish, which also ends the context.
func (all *Claims[C]) TryStart(ctx context.Context, claims ...C) (_ context.Context, finish func(), other <-chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if h := all.holder(claims...); h != nil {
		return nil, nil, h.done
	}
	ctx, cancel := context.WithCancel(ctx)
	h := &holder[C]{claims: claims, done: make(chan struct{})}
	all.holders = append(all.holders, h)
	return ctx, func() {
		cancel()
		all.mu.Lock()
		defer all.mu.Unlock()
		all.holders = slices.DeleteFunc(all.holders, func(o *holder[C]) bool { return o == h })
		close(h.done)
	}, nil
}

// Start is TryStart, but waits for other work.
func (all *Claims[C]) Start(ctx context.Context, claims ...C) (_ context.Context, finish func(), _ error) {
	for {
		running, finish, other := all.TryStart(ctx, claims...)
		if other == nil {
			return running, finish, nil
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

// holder returns a holder of one of the claims, or nil. The caller holds mu.
func (all *Claims[C]) holder(claims ...C) *holder[C] {
	for _, h := range all.holders {
		if slices.ContainsFunc(claims, func(c C) bool { return slices.Contains(h.claims, c) }) {
			return h
		}
	}
	return nil
}

// With calls do with the progress of the work that has a claim, and reports whether there is such work.
func (all *Claims[C]) With(c C, do func(*api.Progress)) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	h := all.holder(c)
	if h != nil {
		do(&h.progress)
	}
	return h != nil
}
