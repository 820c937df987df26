package main

import (
	"context"
	"os/exec"
	"path/filepath"

	releases "github.com/orch-dev/orch/tests/released"
)

// releasedCommit is the version that the front door is compared with.
const releasedCommit = releases.Last

// buildReleased builds this benchmark from the released sources into dir, for its serveCommand. It builds nothing if
// the history lacks the release.
func buildReleased(ctx context.Context, dir string) error {
	if !releases.InHistory(ctx, releasedCommit) {
		return nil
	}
	return releases.Build(ctx, releasedCommit, "./tests/bench/door", releasedProgram(dir))
}

func releasedProgram(dir string) string { return filepath.Join(dir, releasedCommit) }

func startReleased(b *bench, c contender) (*exec.Cmd, error) {
	return b.releasedNode.door(releasedProgram(b.dir), c), nil
}
