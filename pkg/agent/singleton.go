package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// The lease is checked every leasePoll while a singleton may have to stop. Otherwise it is
// checked when that can happen at the earliest, but at least every leaseLook: the length of
// leases may change, and so may the node's tasks.
const (
	leasePoll = 200 * time.Millisecond
	leaseLook = time.Second
)

// leaseMargin is how long before the end of the lease a singleton is stopped. A new one is only
// started while more than that is left.
func (a *Agent) leaseMargin() time.Duration {
	if view := a.View(); view != nil && view.Cluster != nil {
		return view.Cluster.FenceLease() / 3
	}
	return 0
}

// watchLease wakes the runners of singletons when the lease is about to end.
func (a *Agent) watchLease(ctx context.Context) {
	isSingleton := func(r *taskRunner) bool {
		want, _ := r.desired.Get()
		return want.task != nil && want.task.Spec.Singleton
	}
	for ctx.Err() == nil {
		spare := a.Fence.Left() - a.leaseMargin()
		pause := min(max(spare, leasePoll), leaseLook)
		if spare <= 0 && !a.tasks.wake(isSingleton) {
			pause = leaseLook
		}
		wait.Sleep(ctx, pause)
	}
}

// whileLeased returns a context that ends with the node's lease, renewals included: a slow
// start may take longer than one lease.
func (a *Agent) whileLeased(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for left := a.Fence.Left(); left > 0 && ctx.Err() == nil; left = a.Fence.Left() {
			wait.Sleep(ctx, left)
		}
	}()
	return ctx, cancel
}

// leased reports whether a singleton may start, or go on. Otherwise it is stopped, with at
// most half of the remaining lease as its grace period. The fence kills what is left later.
func (r *taskRunner) leased(ctx context.Context, t *api.Task, state api.ContainerState) (bool, error) {
	fence := r.agent.Fence
	if err := fence.Guard(r.id, state.ContainerID); err != nil {
		return false, err
	}
	left := fence.Left()
	if left > r.agent.leaseMargin() {
		return true, nil
	}
	if state.Phase != api.ContainerRunning {
		r.agent.reports.news.send() // the response renews the lease
		r.again = pollInterval
		return false, nil
	}
	r.agent.Gossip.Broadcast(r.id)
	if err := r.agent.Runtime.StopTask(ctx, r.id, min(t.Spec.StopGrace, max(0, left/2))); err != nil {
		return false, fmt.Errorf("stop a singleton without a lease: %w", err)
	}
	if _, err := r.inspect(ctx, t); err != nil {
		return false, err
	}
	r.report(api.TaskStatus{
		State: api.TaskFailed, ContainerID: state.ContainerID,
		Message: "stopped by its node, which could not reach the managers: they may start it elsewhere",
	})
	return false, nil
}

// release removes an ended task from the fence. A rejected one stays until it is removed,
// because its container may have started after all.
func (r *taskRunner) release() error {
	if r.status.State == api.TaskRejected {
		return nil
	}
	return r.agent.Fence.Release(r.id)
}
