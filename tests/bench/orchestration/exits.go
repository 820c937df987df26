package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// exits kills containers of different slots, one after the other. It measures the time from
// a container's exit to the start of its replacement, as reported by the engine.
func (o *orch) exits(ctx context.Context, out io.Writer, table *figures.Table, times int) error {
	if times == 0 {
		return nil
	}
	if err := o.deploy(ctx, workload{times, "v1", false}); err != nil {
		return err
	}
	tasks, err := o.serving(ctx, "n1")
	if err != nil {
		return err
	}
	var took figures.Spread
	for _, victim := range tasks {
		if _, err := o.docker.ContainerKill(ctx, victim.Status.ContainerID, client.ContainerKillOptions{Signal: "KILL"}); err != nil {
			return err
		}
		ended, err := o.ended(ctx, victim.Status.ContainerID)
		if err != nil {
			return err
		}
		began, err := o.begun(ctx, victim)
		if err != nil {
			return err
		}
		took = append(took, began.Sub(ended))
	}
	fmt.Fprintf(out, "%-48s %-7s %v (median must be at most 1 s)\n", "one task's exit -> its replacement started", o.name(), took)
	table.Add(took.Row("task exits: replacement started")...)
	return o.remove(ctx)
}

// ended returns the time at which a container exited.
func (o *orch) ended(ctx context.Context, id string) (ended time.Time, err error) {
	err = await(ctx, "the container ends", func() error {
		res, err := o.docker.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		if err != nil {
			return err
		}
		if res.Container.State.Running {
			return fmt.Errorf("%.12s runs", id)
		}
		ended, err = time.Parse(time.RFC3339Nano, res.Container.State.FinishedAt)
		return err
	})
	return ended, err
}

// begun waits for a new task in the slot of an earlier one and returns the start time of
// its container.
func (o *orch) begun(ctx context.Context, before api.TaskEntry) (began time.Time, err error) {
	err = await(ctx, "another task in the place of "+before.Name(), func() error {
		tasks, err := o.serving(ctx, "n1")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(tasks, func(t api.TaskEntry) bool { return t.Slot == before.Slot && t.ID != before.ID })
		if i < 0 {
			return errors.New("none serves")
		}
		began, err = o.startOf(ctx, tasks[i].Status.ContainerID)
		return err
	})
	return began, err
}
