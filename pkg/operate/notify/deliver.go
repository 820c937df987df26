package notify

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// tick is how often the loops check whether something is due. It also keeps messages below the services' rate limits.
const tick = time.Second

// deliver sends what is due until the leader's term ends. A target has one attempt at a time, and delays no other.
func (s server) deliver(ctx context.Context) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	busy, done := make(map[string]bool), make(chan string, maxTargets)
	for wait.Sleep(ctx, tick) {
		for len(done) > 0 { // before the snapshot, which must have the outcomes of these attempts
			delete(busy, <-done)
		}
		snap := s.Replica.Snapshot()
		targets, _ := activeTargets(snap) // watch logs unreadable records
		for name, t := range targets {
			q, _ := readQueue(snap, name)
			if q == nil || busy[name] || len(busy) == maxTargets {
				continue
			}
			if m := q.next(t, s.Timestamp()); m != nil {
				busy[name] = true
				attempts.Go(func() {
					s.attempt(ctx, name, t, m)
					done <- name
				})
			}
		}
	}
}

// attempt sends a message once, and stores the outcome. If the term ends in between, the next leader repeats the message.
func (s server) attempt(ctx context.Context, name string, t *send.Target, m *news.Message) {
	at := s.Timestamp().Add(-tick / 2) // a heartbeat's interval must not grow by a tick
	_, failure := s.send(ctx, t, m)
	if ctx.Err() != nil {
		return
	}
	if failure != nil {
		at = s.Timestamp()
		s.Log.Warn("cannot deliver a notification; will retry", "target", name, "err", failure.Reason)
	}
	for s.settle(ctx, name, m, at, failure) != nil && wait.Sleep(ctx, tick) {
		continue // without the outcome, the message would be sent again and again
	}
}

func (s server) settle(ctx context.Context, name string, m *news.Message, at time.Time, failure *send.Error) error {
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return changeQueue(snap, name, func(q *queue) { q.settle(m, at, failure) })
	})
	return err
}
