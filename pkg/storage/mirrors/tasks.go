package mirrors

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// Start calls start when all of a task's mirrors are mounted on this node. Until then it waits.
func (k *Keeper) Start(ctx context.Context, t *api.Task, start func(context.Context, *api.Task) error) error {
	// The task counts before it looks at the view. So a step that has seen an order either sees the task, or keeps it out.
	mayStart := func() bool {
		k.countStarting(t, 1)
		for _, m := range t.Spec.Mounts {
			if m.NamedVolume() && !k.serves(m.Source) {
				k.countStarting(t, -1)
				return false
			}
		}
		return true
	}
	if !wait.Poll(ctx, stepInterval/4, mayStart) {
		return ctx.Err()
	}
	defer k.countStarting(t, -1)
	return start(ctx, t)
}

// mountPatience limits AwaitMount. A mount may have to replay the file system's log.
const mountPatience = time.Minute

// AwaitMount waits while this node is about to mount a mirror. The record says "mounted" before the process has started.
func (k *Keeper) AwaitMount(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, mountPatience)
	defer cancel()
	wait.Poll(ctx, stepInterval, func() bool {
		view := k.View()
		if view == nil { // the daemon has just started
			return false
		}
		m, _ := api.Mirrors.Get(view, name) // the steps report the error
		if m == nil || m.Primary.Node != k.Node || volume.HasFailed(m, k.Node) || m.Order == api.MirrorWait {
			return true
		}
		status, err := k.Machine.Volume(name).Status()
		return err == nil && status.State != blockdev.Starting
	})
}

// countStarting adds n to the number of starting tasks of each of a task's volumes.
func (k *Keeper) countStarting(t *api.Task, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, m := range t.Spec.Mounts {
		k.starting[m.Source] += n
		if k.starting[m.Source] == 0 {
			delete(k.starting, m.Source)
		}
	}
}

// serves reports whether a task may have a volume.
func (k *Keeper) serves(name string) bool {
	view := k.View()
	m, err := api.Mirrors.Get(view, name)
	if err != nil {
		return false
	}
	v := k.Machine.Volume(name)
	if m == nil { // the copy of an earlier mirror may be about to become this plain volume
		return v.Size() == 0 && !k.comesBack(name)
	}
	if m.Primary.Node != k.Node || !volume.PhaseOfRecord(m, view.Version().Epoch).Allows(volume.StartTask) {
		return false
	}
	if note, _ := v.Note(); note.ID != m.ID || !note.Primary {
		return false
	}
	status, err := v.Status()
	if err != nil {
		return false
	}
	isMounted := status.State != blockdev.Starting && !status.Stopping
	return isMounted && status.Epoch >= m.Since
}

// unused reports whether no container has the volume, or is about to get it.
func (c *localCopy) unused(ctx context.Context) (bool, error) {
	c.Keeper.mu.Lock()
	starting := c.starting[c.Name]
	c.Keeper.mu.Unlock()
	users, err := c.Engine.VolumeUsers(ctx, []string{c.Name})
	if err != nil {
		return false, err
	}
	for _, u := range users {
		if u.Task == "" {
			return false, fmt.Errorf("container %s uses the volume, and is no task: stop it", u.Container)
		}
	}
	return starting == 0 && len(users) == 0, nil
}
