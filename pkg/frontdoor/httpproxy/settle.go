package httpproxy

import (
	"context"
	"fmt"
	"time"
)

const (
	// onTheWay is the time that a task gets to read a forwarded request. A task that stops earlier could
	// close the connection with the request unread.
	onTheWay = 250 * time.Millisecond
	// settleStep is the pause between two checks for open requests.
	settleStep = time.Millisecond
	// longestStep is the most that one pause counts. A longer pause means that the process did not run. Its
	// requests have not moved either, and some may not even be sent.
	longestStep = 10 * time.Millisecond
)

// settle waits until the requests of draining targets have ended, or have had the time limit to reach their
// tasks. It then closes the unused connections: a task's node takes the others for in use (routing.Callers).
// sleep is wait.Sleep, except in tests.
func settle(ctx context.Context, draining []*target, limit time.Duration, sleep func(context.Context, time.Duration) bool) error {
	for _, t := range draining {
		for t.open.Load() > 0 && limit > 0 {
			began := time.Now()
			if !sleep(ctx, settleStep) {
				return fmt.Errorf("wait for requests to task %s: %w", t.task, ctx.Err())
			}
			limit -= min(time.Since(began), longestStep)
		}
		t.closeUnused()
	}
	return nil
}
