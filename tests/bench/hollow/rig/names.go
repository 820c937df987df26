package rig

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver"
)

func namesDir(dir string) string { return filepath.Join(dir, "names") }

// openNetwork opens the probe's data plane, and the daemon's side of its name server.
func openNetwork(ctx context.Context, dir string, cfg dataplane.Config) (*dataplane.Dataplane, agent.Names, error) {
	names := nameserver.NewClient(ctx, namesDir(dir), patience, errorLog)
	cfg.Calls = names
	plane, err := dataplane.Open(cfg)
	if err != nil {
		return nil, nil, err
	}
	names.Configure(nameserver.Settings{ResolvConf: os.DevNull, Pins: plane.CallPins()})
	background(ctx, "checks of the name server", names.Run)
	return plane, names, nil
}

// openNameServer runs the process that reads the probe's zone.
func openNameServer(ctx context.Context, first order) (handler, error) {
	server, err := nameserver.Start(nameserver.Config{
		Dir: namesDir(first.Config.Dir), Patience: patience, Log: errorLog, Level: new(slog.LevelVar),
	})
	if err != nil {
		return nil, err
	}
	background(ctx, "name server", func(ctx context.Context) error {
		server.Run(ctx)
		return errors.New("its control socket is gone")
	})
	return onlyUsage, nil
}
