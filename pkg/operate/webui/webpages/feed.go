package webpages

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// keptEvents limits the events in memory.
	keptEvents = 20000
	// feedIdle is how long the feed continues after the last visitor has left.
	feedIdle = time.Minute
)

// feed follows the cluster's events for all visitors together. The events of a week are megabytes:
// too much to load for each click, or to keep for each tab.
type feed struct {
	ctx    context.Context // of the server
	client *rpc.Client

	mu  sync.Mutex
	run *feedRun // the latest; nil: none yet
}

// feedRun is one stream of events. The feed's mutex guards it.
type feedRun struct {
	idle    *time.Timer // ends the stream
	changes wait.Signal // wakes after each message, and at the end
	begun   bool
	events  []api.ClusterEvent // oldest first; only appended to
	err     error              // why it has ended
}

// latest returns the events, and a channel that closes at the next change of the cluster's state. It
// starts a stream if there is none, and waits for its first message.
func (f *feed) latest(ctx context.Context) ([]api.ClusterEvent, <-chan struct{}, error) {
	f.mu.Lock()
	if f.run == nil || f.run.err != nil || !f.run.idle.Reset(feedIdle) {
		f.run = f.start()
	}
	run, begun, first := f.run, f.run.begun, f.run.changes.Changed()
	f.mu.Unlock()
	if !begun {
		select {
		case <-first:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clip(run.events), run.changes.Changed(), run.err
}

func (f *feed) start() *feedRun {
	ctx, cancel := context.WithCancel(f.ctx)
	run := &feedRun{idle: time.AfterFunc(feedIdle, cancel)}
	add := func(events []api.ClusterEvent, err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		events = append(run.events, events...)
		run.begun, run.events, run.err = true, events[max(0, len(events)-keptEvents):], err
		if err != nil {
			run.events = nil
		}
		run.changes.Wake()
	}
	go func() {
		defer cancel()
		req := &api.EventsRequest{Since: time.Now().Add(-api.MaxHistory)}
		err := rpc.Follow(forPages(ctx), f.client, api.CallEvents, req, func(m *api.Events) error {
			add(m.Events, nil)
			return nil
		})
		add(nil, cmp.Or(err, errors.New("the manager has ended the stream of events")))
	}()
	return run
}
