package converge

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// askTimeout bounds the question for old tasks at the end of a limit.
const askTimeout = 10 * time.Second

// timeLimit ends the wait of a command. Unless the user has given --timeout, the limit grows by the wait of canaries,
// and by the time in which old tasks use their grace period.
type timeLimit struct {
	timeout       time.Duration
	isFixed       bool
	canary, grace atomic.Int64 // durations
	stop          func()
}

// Limit returns a context that ends with the command's time limit, for a further wait after Await.
func (w *Flags) Limit(cmd *cobra.Command, c *cli.Daemon, g Goal) (_ context.Context, stop func(), _ error) {
	client, err := c.Client()
	if err != nil {
		return nil, nil, err
	}
	ctx, limit := w.startLimit(cmd, client, g)
	return ctx, limit.stop, nil
}

// startLimit returns a context whose cause is context.DeadlineExceeded once the limit is over.
func (w *Flags) startLimit(cmd *cobra.Command, client *rpc.Client, g Goal) (context.Context, *timeLimit) {
	ctx, cancel := context.WithCancelCause(cmd.Context())
	l := &timeLimit{timeout: w.Timeout, isFixed: cmd.Flags().Changed("timeout"), stop: func() { cancel(nil) }}
	start := time.Now()
	go func() {
		for wait.Sleep(ctx, l.length()-time.Since(start)) {
			l.allowGrace(ctx, client, g)
			if time.Since(start) >= l.length() {
				cancel(context.DeadlineExceeded)
				return
			}
		}
	}()
	return ctx, l
}

func (l *timeLimit) length() time.Duration {
	return l.timeout + time.Duration(l.canary.Load()+l.grace.Load()).Round(time.Second)
}

func (l *timeLimit) allowCanary(wait time.Duration) {
	if !l.isFixed && int64(wait) > l.canary.Load() {
		l.canary.Store(int64(wait))
	}
}

// allowGrace asks for the goal's old tasks. Without an answer, the limit stays as it is.
func (l *timeLimit) allowGrace(ctx context.Context, client *rpc.Client, g Goal) {
	if l.isFixed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if list, err := rpc.Do(ctx, client, api.CallTasks, &api.TasksRequest{Stack: g.Stack}); err == nil {
		l.grace.Store(max(l.grace.Load(), int64(g.stopTime(list.Tasks))))
	}
}

// stopTime returns how long at least one of the goal's old tasks has been stopping, or may still be, within its grace
// period. It uses only the leader's clock.
func (g Goal) stopTime(tasks []api.TaskEntry) (total time.Duration) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t api.TaskEntry) bool {
		endedBefore := !t.IsLive() && t.Meta.Modified < g.Index
		return !g.has(t.ServiceName) || endedBefore || t.DrainingSince.IsZero()
	})
	slices.SortFunc(tasks, func(a, b api.TaskEntry) int { return a.DrainingSince.Compare(b.DrainingSince) })
	var counted time.Time // the end of the time that total has
	for _, t := range tasks {
		from, until := t.DrainingSince, t.DrainingSince.Add(t.Spec.StopGrace)
		if !t.EndedAt.IsZero() && t.EndedAt.Before(until) {
			until = t.EndedAt
		}
		if counted.After(from) {
			from = counted
		}
		if until.After(from) {
			total += until.Sub(from)
			counted = until
		}
	}
	return total
}
