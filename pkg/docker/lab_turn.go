package docker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// turnPatience limits the wait for another node of the lab, whose daemon may be paused.
const turnPatience = 30 * time.Second

// awaitLabTurn lets the nodes of a lab do something one after the other. They share an engine, so the first
// node's work may serve all. It only saves work: without a lab, or after an error, it returns at once.
func (c *Config) awaitLabTurn(ctx context.Context) (done func()) {
	if c.Lab == "" {
		return func() {}
	}
	shared, err := os.Open(filepath.Dir(c.RunDir))
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, turnPatience)
	defer cancel()
	wait.Poll(ctx, 50*time.Millisecond, func() bool {
		return !errors.Is(unix.Flock(int(shared.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK)
	})
	return func() { shared.Close() }
}
