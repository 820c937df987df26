package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/released"
)

// slower is the maximum ratio of this version's time to the earlier version's.
const slower = 1.2

// newVersions starts a lab with this version and, unless earlier is empty, one with the
// earlier commit. After an error it returns the labs that exist.
func newVersions(ctx context.Context, docker *client.Client, dir, earlier string) (versions []*orch, err error) {
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", filepath.Join(dir, "orch")); err != nil {
		return nil, err
	}
	o, err := newOrch(ctx, docker, "orch", dir)
	if err != nil {
		return nil, err
	}
	versions = append(versions, o)
	if earlier == "" {
		return versions, nil
	}
	dir = filepath.Join(dir, "earlier")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return versions, err
	}
	if err := released.Build(ctx, earlier, "./cmd/orch", filepath.Join(dir, "orch")); err != nil {
		return versions, err
	}
	if o, err = newOrch(ctx, docker, earlier, dir); err != nil {
		return versions, err
	}
	return append(versions, o), nil
}
