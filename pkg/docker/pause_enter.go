package docker

import (
	"context"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// The engine cannot start a command in a paused container. So a command waits for the end of a pause, and a pause
// waits for the commands that are being started.

const (
	enterPoll = 20 * time.Millisecond
	// enterPatience limits a pause's wait: a client may create a command and never start it.
	enterPatience = 10 * time.Second
)

// tryEnter keeps new pauses from a task until leave is called. Leave is nil if the task is paused.
func (e *Engine) tryEnter(ctx context.Context, id api.TaskID) (leave func(), err error) {
	if leave, err = e.entering.Lock(ctx, string(id)); err != nil {
		return nil, err
	}
	if pauses, _ := e.cfg.pauseRecord(id).Pauses(); pauses.Lasting() { // unreadable: the engine decides
		leave()
		return nil, nil
	}
	return leave, nil
}

// enter is tryEnter, but waits for the end of a pause.
func (e *Engine) enter(ctx context.Context, id api.TaskID) (leave func(), err error) {
	for {
		if leave, err = e.tryEnter(ctx, id); leave != nil || err != nil {
			return leave, err
		}
		if !wait.Sleep(ctx, enterPoll) {
			return nil, ctx.Err()
		}
	}
}

// awaitEntered waits until the engine has started these commands, or has failed to.
func (e *Engine) awaitEntered(ctx context.Context, execs []string) {
	ctx, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	for _, id := range execs {
		wait.Poll(ctx, enterPoll, func() bool {
			exec, err := e.cli().ExecInspect(ctx, id, client.ExecInspectOptions{})
			return err != nil || exec.PID != 0 || exec.ExitCode != 0
		})
	}
}

// EndPause lets a paused task continue. The backup notices that, and does not trust the pause.
func (e *Engine) EndPause(id api.TaskID) error { return e.cfg.pauseRecord(id).End() }
