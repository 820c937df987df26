package main

import (
	"context"
	"os/exec"
	"path/filepath"

	"github.com/orch-dev/orch/tests/bench/programs"
	releases "github.com/orch-dev/orch/tests/released"
)

// releasedCommit is the version that the front door is compared with.
const releasedCommit = releases.Last

func inHistory(ctx context.Context) bool {
	return exec.CommandContext(ctx, "git", "cat-file", "-e", releasedCommit+"^{commit}").Run() == nil
}

// buildReleased builds this benchmark from the released sources, for its serveCommand.
func (b *bench) buildReleased(ctx context.Context) error {
	sources := filepath.Join(b.dir, "sources")
	if err := programs.Unpack(ctx, releasedCommit, sources); err != nil {
		return err
	}
	return programs.Build(ctx, sources, "./tests/bench/door", filepath.Join(b.dir, releasedCommit))
}

func startReleased(b *bench, c contender) (*exec.Cmd, error) {
	return b.releasedNode.door(filepath.Join(b.dir, releasedCommit), c), nil
}
