package node

import (
	"context"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// resetAbandoned ends the connections whose socket in a task is gone, until ctx ends. It looks rarely, because
// it lists all sockets of each task that has idle connections.
func (m *member) resetAbandoned(ctx context.Context) error {
	const idle, pause = 5 * time.Minute, 10 * time.Minute
	sockets := dataplane.TaskSockets{
		Enter:     func(task netip.Addr, do func() error) error { return m.inTask(ctx, task, do) },
		Abandoned: netdev.Abandoned,
	}
	for wait.Sleep(ctx, pause) {
		if err := m.network.ResetAbandoned(idle, sockets); err != nil && ctx.Err() == nil {
			m.log.Warn("cannot end the connections that tasks have given up", "err", err)
		}
	}
	return nil
}

// inTask calls do in the network namespace of this node's task with an address. It skips a task that does not run.
func (m *member) inTask(ctx context.Context, addr netip.Addr, do func() error) error {
	view := m.view()
	if view == nil {
		return nil
	}
	for id, t := range view.Tasks {
		if t.NodeID != m.self.Node || t.Endpoint.Addr != addr || t.NetworkOf != "" {
			continue
		}
		state, err := m.engine.Task(ctx, id)
		if err != nil {
			return err
		}
		if state.SandboxRunning && state.NetworkMode == "" {
			return netdev.Do(state.NetNS, do)
		}
	}
	return nil
}
