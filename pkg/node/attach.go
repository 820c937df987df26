package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// access implements agent.Access.
type access struct {
	*docker.Engine
	view func() *api.Snapshot
}

// Attend starts the program of a task of `orch run`.
func (a access) Attend(ctx context.Context, id api.TaskID, run *api.Run, with api.Streams) (int, error) {
	return a.Engine.Attend(ctx, id, func() *api.Task { return a.task(id) }, run, with)
}

// task returns a task, or nil if this node does not know it.
func (a access) task(id api.TaskID) *api.Task {
	if view := a.view(); view != nil {
		return view.Tasks[id]
	}
	return nil
}

// netns returns the path of a task's network namespace.
func (a access) netns(ctx context.Context, id api.TaskID) (string, error) {
	state, err := a.Task(ctx, id)
	if err == nil && !state.SandboxRunning {
		err = api.Errorf(api.CodeNotFound, "the task has ended")
	}
	return state.NetNS, err
}

// Capture sends the frames of a task.
func (a access) Capture(ctx context.Context, id api.TaskID, send func(*api.Captured) error) error {
	netns, err := a.netns(ctx, id)
	if err != nil {
		return err
	}
	return netdev.Capture(ctx, netns, send)
}

// connectTime limits the connection to a program on this machine.
const connectTime = 10 * time.Second

// Dial connects to a TCP port of a task, from inside the task's network: on localhost, or on the task's
// address if nothing listens there.
func (a access) Dial(ctx context.Context, id api.TaskID, port uint16) (*net.TCPConn, error) {
	netns, err := a.netns(ctx, id)
	if err != nil {
		return nil, err
	}
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	if t := a.task(id); t != nil && t.Endpoint.Addr.IsValid() {
		addrs = append(addrs, t.Endpoint.Addr)
	}
	var conn net.Conn
	err = netdev.Do(netns, func() (err error) {
		dialer := net.Dialer{Timeout: connectTime}
		for _, addr := range addrs {
			if conn, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(addr, port).String()); err == nil {
				return nil
			}
		}
		return err
	})
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, api.Errorf(api.CodeConflict, "nothing listens on port %d of the task", port)
	}
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
