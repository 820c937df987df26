package agent

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// pullPoll is how often a node asks whether another node's pull has ended.
	pullPoll = 500 * time.Millisecond
	// adviceTimeout is how long a node waits for the leader's answer before it pulls anyway.
	adviceTimeout = 15 * time.Second
	// copyStall is how long a copy may receive nothing before the node pulls instead. The other node
	// sends nothing until it has unpacked the image.
	copyStall = time.Minute
)

// hasImage returns an error unless the node has a task's image. It asks no registry.
func (r *taskRunner) hasImage(ctx context.Context, t *api.Task) error {
	if t.Spec.Pin.Digest == "" {
		return r.agent.Runtime.EnsureImage(ctx, &t.Spec)
	}
	return r.agent.Runtime.FindImage(ctx, &t.Spec)
}

// awaitSameImage waits if another task of this node is getting the same image. Otherwise later tasks
// wait until done is called.
func (r *taskRunner) awaitSameImage(ctx context.Context, t *api.Task) (done func()) {
	getting, mine := &r.agent.tasks.getting, make(chan struct{})
	other, busy := getting.LoadOrStore(t.Spec.Pin.Digest, mine)
	if !busy {
		return func() { getting.Delete(t.Spec.Pin.Digest); close(mine) }
	}
	select {
	case <-other.(chan struct{}):
	case <-time.After(copyPatience):
	case <-ctx.Done():
	}
	return func() {}
}

// sparePull gets a registry's image from another node, and waits while another node pulls it. It reports
// whether the node has the image now. If not, the node has to pull, whatever went wrong.
func (r *taskRunner) sparePull(ctx context.Context, t *api.Task) bool {
	for awaited := ""; ctx.Err() == nil; wait.Sleep(ctx, pullPoll) {
		puller, err := r.copyOrWait(ctx, t)
		if puller == "" {
			if awaited != "" {
				r.report(api.TaskStatus{State: api.TaskPreparing})
			}
			return err == nil
		}
		if puller != awaited {
			awaited = puller
			r.report(api.TaskStatus{State: api.TaskPreparing, Message: "waiting for " + puller + " to pull its image"})
		}
	}
	return false
}

// copyOrWait copies a registry's image, or returns the node for whose pull this node has to wait.
func (r *taskRunner) copyOrWait(ctx context.Context, t *api.Task) (puller string, err error) {
	if err := r.hasImage(ctx, t); !errors.Is(err, api.ErrImageNotHere) {
		return "", err
	}
	release, err := r.agent.tasks.copies.take(ctx, copyPatience)
	if err != nil {
		return "", err
	}
	defer release()
	askCtx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	sources, err := r.agent.Copies.Sources(askCtx, api.ImageSourcesRequest{Task: t.ID, Image: t.Spec.Image, Digest: t.Spec.Pin.Digest})
	switch {
	case err != nil:
		return "", err
	case sources.ID == "":
		return sources.Puller, api.ErrImageNotHere
	}
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	stall := time.AfterFunc(copyStall, giveUp)
	defer stall.Stop()
	return "", r.copyFrom(ctx, t, sources, func(done, total int64) {
		stall.Stop()
		if done < total { // after the last byte, this node's engine loads the image
			stall.Reset(copyStall)
		}
	})
}
