package node

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/rpc"
)

// prepareEnd runs when the daemon is told to stop, while all its parts still work. If the machine shuts down, the node
// hands its work over. Any other end counts as a restart, and moves nothing but the leadership.
func (n *node) prepareEnd() {
	var handing sync.WaitGroup
	switch m, err := n.member(); {
	case err != nil:
	case machineStops(m.ctx):
		if err := rpc.ExtendStop(reboots.ShutdownLimit + 2*handOverTime); err != nil {
			n.log.Warn("systemd may end the daemon before the handover is done", "err", err)
		}
		m.shutdown.ShutDown(m.ctx) // first: a manager that hands over refuses calls, also its own node's
	case m.addresses.HasAddresses():
		handing.Go(func() { m.addresses.AnnounceRestart(m.ctx) })
	}
	if g, err := n.manager(); err == nil {
		handing.Go(g.handOver)
	}
	handing.Wait()
}

func (m *member) newShutdown() *reboots.Machine {
	return &reboots.Machine{
		Node: m.self.Node, View: m.view, ViewChanged: m.agent.ViewChanged, Manager: m.managers.Reporting, Log: m.log.With("part", "shutdown"),
		HandOverAddresses: func(ctx context.Context) { m.addresses.HandOver(ctx, "is shutting down") },
		StopTasks:         m.agent.Halt,
	}
}

// machineStops reports whether systemd runs this daemon and shuts the machine down.
func machineStops(ctx context.Context) bool {
	if os.Getenv("INVOCATION_ID") == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second) // systemd is busy at a shutdown, and gives the daemon 10 s
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails in every state but "running"
	return strings.TrimSpace(string(state)) == "stopping"
}
