package node

import (
	"context"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// RunMirror runs the data path of one copy of a mirrored volume, in a process that outlives the daemon.
func RunMirror(ctx context.Context, dir string) error { return blockdev.Run(ctx, dir) }

func (c *Config) mirrorHost() *blockdev.Host {
	host := &blockdev.Host{
		StateDir: filepath.Join(c.StateDir, "mirrors"), RunDir: filepath.Join(c.RunDir, "mirrors"),
		Command: []string{"/proc/self/exe", "run-mirror"}, Patience: blockdev.DefaultPatience,
	}
	// systemd sets the variable for its services. The nodes of a lab have namespaces that a unit would leave.
	if program, err := os.Executable(); err == nil && os.Getenv("INVOCATION_ID") != "" && os.Getenv("ORCH_LAB") == "" {
		host.UnitProgram = program
	}
	return host
}

func (m *member) newMirrorKeeper() *mirrors.Keeper {
	return mirrors.NewKeeper(mirrors.Config{
		Node: m.self.Node, Host: m.mirrorHost(), Engine: m.engine, Info: m.info, Log: m.log.With("part", "mirrors"),
		View: m.view, ViewChanged: func() <-chan struct{} { return m.agent.ViewChanged() },
		Propose: func(ctx context.Context, p *volume.Proposal) (*volume.Verdict, error) {
			return rpc.Do(ctx, m.managers.Reporting(), mirrors.CallPropose, p)
		},
		Dial: func(ctx context.Context, to *api.Node) (rpc.MirrorConn, error) { return rpc.DialMirror(ctx, m.sec, to) },
	})
}

// mirrorFacts returns nil in a cluster without mirrors.
func (m *member) mirrorFacts(ctx context.Context) *api.MirrorFacts {
	if view := m.view(); view == nil || len(api.Mirrors.Encoded(view)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	return m.mirrorHost().Facts(ctx)
}

// mirroredEngine starts a task only when its mirrored volumes are mounted, and no task of a former node runs.
type mirroredEngine struct {
	*docker.Engine
	mirrors *mirrors.Keeper
	former  *formerTasks
}

func (e mirroredEngine) StartTask(ctx context.Context, t *api.Task) error {
	if err := e.former.end(ctx); err != nil {
		return err
	}
	return e.mirrors.Start(ctx, t, e.Engine.StartTask)
}

func (e mirroredEngine) RestartTask(ctx context.Context, t *api.Task) error {
	if err := e.former.end(ctx); err != nil {
		return err
	}
	return e.mirrors.Start(ctx, t, e.Engine.RestartTask)
}
