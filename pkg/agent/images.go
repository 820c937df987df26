package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// progressInterval is how often the progress of a copy is reported. Each report is an entry in
// the Raft log.
const progressInterval = 2 * time.Second

// ensureImage gets a task's image: the node has it, or copies it from another node, or pulls it
// from the registry.
func (r *taskRunner) ensureImage(ctx context.Context, t *api.Task) error {
	if t.Spec.Pin.Digest != "" {
		if err := r.hasImage(ctx, t); !errors.Is(err, api.ErrImageNotHere) {
			return err
		}
		defer r.awaitSameImage(ctx, t)()
		if r.sparePull(ctx, t) {
			return nil
		}
	}
	err := r.pullOrCopy(ctx, t)
	for attempt := 1; errors.Is(err, api.ErrPullStalled) && attempt < pullAttempts; attempt++ {
		r.report(api.TaskStatus{State: api.TaskPreparing, Message: "pulling its image again, because the download has stalled"})
		err = r.pullOrCopy(ctx, t)
	}
	return err
}

// pullAttempts limits the pulls of one task that stall. Together they take about eight minutes.
const pullAttempts = 4

// pullOrCopy pulls a task's image. If that fails, it copies the image from any node.
func (r *taskRunner) pullOrCopy(ctx context.Context, t *api.Task) error {
	pin := t.Spec.Pin
	err := r.agent.Runtime.EnsureImage(ctx, &t.Spec)
	if err == nil || ctx.Err() != nil || errors.Is(err, api.ErrRuntimeUnavailable) || pin.ID+pin.Digest == "" {
		return err
	}
	switch copyErr := r.copyImage(ctx, t); {
	case copyErr == nil:
		return nil
	case errors.Is(err, api.ErrImageNotHere):
		return copyErr
	case pin.ID == "" && (errors.Is(copyErr, errNoSource) || api.CodeOf(copyErr) == api.CodeNotFound):
		return err // only the registry was known to have it
	default:
		return fmt.Errorf("%w; and %w", err, copyErr)
	}
}

var errNoSource = errors.New("no node that is up has it")

// copyImage copies a task's image, which no registry provides.
func (r *taskRunner) copyImage(ctx context.Context, t *api.Task) error {
	op := "copy image " + t.Spec.Image + " from another node"
	release, err := r.agent.tasks.copies.take(ctx, copyPatience)
	if err != nil {
		return err
	}
	defer release()
	if r.hasImage(ctx, t) == nil {
		return nil // another task has copied it meanwhile
	}
	sources, err := r.agent.Copies.Sources(ctx, api.ImageSourcesRequest{Task: t.ID, Image: t.Spec.Image, Digest: t.Spec.Pin.Digest, PullFailed: true})
	if err != nil {
		return managerError(op, err)
	}
	if len(sources.Nodes) == 0 {
		return fmt.Errorf("%s: %w (%s)", op, errNoSource, t.Spec.Pin.ID)
	}
	if err := r.copyFrom(ctx, t, sources, func(int64, int64) {}); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// copyFrom copies a task's image from the first node that can provide it. If a copy breaks off, it resumes
// from the next node. progress receives byte counts.
func (r *taskRunner) copyFrom(ctx context.Context, t *api.Task, sources *api.ImageSources, progress func(done, total int64)) error {
	id, name := cmp.Or(sources.ID, t.Spec.Pin.ID), t.Spec.Image
	if id != t.Spec.Pin.ID {
		name = "" // like a pull by digest, the copy sets no tag
	}
	var errs []error
	for i := range sources.Nodes {
		from := &sources.Nodes[i]
		report := r.copyProgress(from)
		err := r.agent.Runtime.ImportImage(ctx, id, name, r.agent.Copies.Images(from), func(done, total int64) {
			progress(done, total)
			report(done, total)
		})
		if err == nil && t.Spec.Pin.Digest != "" {
			return r.agent.Runtime.RecordDigest(ctx, &t.Spec, id)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", from.Hostname, err))
	}
	return cmp.Or(errors.Join(errs...), errNoSource)
}

// copyProgress returns a function that reports the progress of a copy.
func (r *taskRunner) copyProgress(from *api.Node) func(done, total int64) {
	var last time.Time
	return func(done, total int64) {
		if now := r.agent.Now(); now.Sub(last) >= progressInterval {
			last = now
			r.report(api.TaskStatus{State: api.TaskPreparing, Message: fmt.Sprintf(
				"copying its image from %s: %d of %d MB", from.Hostname, done>>20, (total+1<<20-1)>>20)})
		}
	}
}

// prefetched is the state of a task's prefetches.
type prefetched struct {
	latest int64 // the round that began last
	round  int64 // the round that has the result err
	err    string
}

// startPrefetch gets the image of the task that will replace this one, while this one runs.
// Each round is done once. Its result is dropped if a later round has begun.
func (r *taskRunner) startPrefetch(ctx context.Context, t *api.Task) {
	if p, _ := r.prefetch.Get(); t.Fetch == nil || r.status.Fetched == t.Fetch.Round || p.latest == t.Fetch.Round {
		return
	}
	round, next := t.Fetch.Round, *t
	r.prefetch.Update(func(p prefetched) prefetched { return prefetched{latest: round, round: p.round, err: p.err} })
	next.Spec.Image, next.Spec.Pin, next.Spec.RegistryAuth = t.Fetch.Image, t.Fetch.Pin, t.Fetch.RegistryAuth
	// The progress is not this task's status: a runner of its own discards it.
	side := &taskRunner{agent: r.agent, id: r.id, status: api.TaskStatus{State: api.TaskRunning}}
	r.agent.tasks.done.Go(func() {
		err := side.ensureImage(ctx, &next)
		for temporary(err) && ctx.Err() == nil {
			wait.Sleep(ctx, retryDelay)
			err = side.ensureImage(ctx, &next)
		}
		if ctx.Err() != nil {
			return
		}
		result := prefetched{latest: round, round: round}
		if err != nil {
			result.err = err.Error()
		}
		r.prefetch.Update(func(p prefetched) prefetched {
			if p.latest != round {
				return p
			}
			return result
		})
		r.events.send()
	})
}
