package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/dockerapi/holder"
	"github.com/orch-dev/orch/pkg/net/nameserver"
)

// socketHolder is the command of RunSocketHolder. The path is this version of the program, also after an upgrade.
var socketHolder = []string{"/proc/self/exe", "hold-socket"}

// namesDrainTime limits how long a replaced name server answers on its open TCP connections. It is longer than a query
// may take, and than a connection may be idle.
const namesDrainTime = 10 * time.Second

func namesDir(runDir string) string { return filepath.Join(runDir, "names") }

// RunSocketHolder is the tasks' name server, and keeps the socket for Docker's API at path open. It runs in a process
// of its own, which outlives the daemon.
func RunSocketHolder(ctx context.Context, path string) error {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	if _, err := os.Stat(path); err != nil {
		return err
	}
	queue, level := &logQueue{to: os.Stderr}, new(slog.LevelVar)
	defer queue.flush(logFlushTime)
	names, err := nameserver.Start(nameserver.Config{
		Dir: namesDir(filepath.Dir(path)), Patience: nameserver.Patience,
		Log: slog.New(slog.NewTextHandler(queue, &slog.HandlerOptions{Level: level})).With("part", "dns"), Level: level,
	})
	if err != nil {
		return err
	}
	holding, stop := context.WithCancelCause(ctx)
	go func() { stop(holder.Run(holding, path)) }()
	replaced := names.Run(holding)
	stop(nil)
	switch cause := context.Cause(holding); {
	case replaced:
		draining, cancel := context.WithTimeout(ctx, namesDrainTime)
		defer cancel()
		names.Drain(draining)
	case errors.Is(cause, holder.ErrDismissed): // by `orch leave`
		return names.Discard()
	case ctx.Err() == nil && !errors.Is(cause, context.Canceled):
		return cause
	}
	return nil
}
