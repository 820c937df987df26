package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
)

// formerTasks are the containers from before this machine lost its identity without `orch leave`. No task may start
// while one of them runs, because both could write to one volume.
type formerTasks struct {
	engine *docker.Engine
	log    *slog.Logger

	mu    wait.Mutex // held across calls of the engine
	ended bool
}

// end returns nil if none of the containers runs any more. After its first success it asks the engine nothing.
func (f *formerTasks) end(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return nil
	}
	ctx, cancel := whileEngineAnswers(ctx, f.engine, enginePatience, ownWorkLimit)
	defer cancel()
	names, err := f.engine.RemoveFormer(ctx)
	switch {
	case errors.Is(err, docker.ErrFormerStays):
		f.log.Warn("cannot remove all containers of this machine's former node", "err", err)
	case err != nil:
		return err
	case len(names) > 0:
		f.log.Warn("removed the containers of this machine's former node; their volumes stay", "containers", names)
	}
	f.ended = true
	return nil
}

// run repeats end until it succeeds, for a node that gets no task. `orch doctor` shows the containers until then.
func (f *formerTasks) run(ctx context.Context) error {
	wait.Poll(ctx, retryDelay, func() bool { return f.end(ctx) == nil })
	return nil
}

// endFormerNode ends what `orch leave` would have ended: containers, mirrors' processes and mounts, and the fence.
// The caller is a new member whose agent has not started, so none of these is its own. Errors are only logged, because
// the node is a member by now, and each start of a task or a mirror tries again.
func (m *member) endFormerNode() {
	ctx, cancel := context.WithTimeout(m.ctx, ownWorkLimit)
	defer cancel()
	err := m.former.end(ctx)
	if err == nil { // otherwise the engine is away, or a former task may still need its guard
		err = errors.Join(m.fence.Reset(), m.mirrors.Release(ctx))
	}
	if err := errors.Join(err, m.mirrorHost().ClearAll(ctx)); err != nil {
		m.log.Warn("cannot make sure that nothing of a former node runs on this machine", "err", err)
	}
}

// strays returns the running tasks of other nodes in this node's engine. It leaves out a second daemon that is a
// ready member of this cluster, because the cluster shows its tasks.
func (m *member) strays(ctx context.Context) ([]api.Stray, error) {
	strays, err := m.engine.Strays(ctx)
	view := m.view()
	if view == nil {
		return strays, err
	}
	return slices.DeleteFunc(strays, func(s api.Stray) bool {
		node := view.Nodes[s.Node]
		return node != nil && node.State == api.NodeReady
	}), err
}
