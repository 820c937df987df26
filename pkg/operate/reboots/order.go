package reboots

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

// dependantsFirst is how long the tasks of a machine wait for their dependants, so that each stop signal comes while
// the machine still has power.
const dependantsFirst = 30 * time.Second

// stopOrder stops the tasks of one shutdown, each after its dependants: see reboot.IsNeeded.
type stopOrder struct {
	machine     *Machine
	isAnnounced bool // other machines may wait for this one's tasks

	mu    sync.Mutex
	ended []api.TaskID
}

func (o *stopOrder) stopTasks(ctx context.Context) error {
	patience, cancel := context.WithTimeout(ctx, dependantsFirst)
	defer cancel()
	return o.machine.StopTasks(ctx, func(t *api.Task, stop func() error) error {
		if !wait.Poll(patience, pollInterval, func() bool { return !o.isNeeded(t) }) {
			o.machine.Log.Warn("a task gets its stop signal before its dependants have ended", "task", t.Name())
		}
		err := stop()
		o.noteEnd(ctx, t)
		return err
	})
}

func (o *stopOrder) isNeeded(t *api.Task) bool {
	o.mu.Lock()
	ended := slices.Clone(o.ended)
	o.mu.Unlock()
	return reboot.IsNeeded(o.machine.View(), t, ended)
}

func (o *stopOrder) noteEnd(ctx context.Context, t *api.Task) {
	o.mu.Lock()
	o.ended = append(o.ended, t.ID)
	o.mu.Unlock()
	if o.isAnnounced && reboot.HasDependencies(o.machine.View(), t) {
		o.machine.tell(ctx, reboot.Notice{Kind: reboot.Halted, Task: t.ID})
	}
}
