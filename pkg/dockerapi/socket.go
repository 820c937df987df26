package dockerapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/holder"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Socket is the file through which clients reach a Server. It exists from the start of the daemon on, also while the
// node is no working member. Its inode stays when the daemon ends: see package holder.
type Socket struct {
	Path string
	// EnginePath is the engine's socket, whose owner, group and mode this one gets. Empty: only root may use it.
	EnginePath string
	// Holder is a command that calls holder.Run with its last argument.
	Holder  []string
	Handler http.Handler
	// FailCutOff ends the tasks that have mounted an earlier socket, so that they are replaced. It returns their names.
	FailCutOff func(context.Context) ([]string, error)
	Log        *slog.Logger
}

const (
	// upkeepInterval is the pause between checks of the socket's file, and before a failed step is repeated.
	upkeepInterval = 2 * time.Second
	// lastAnswers is how long requests may still take when the daemon stops.
	lastAnswers = 500 * time.Millisecond
)

// Run serves the socket until ctx ends. It calls opened after the first attempt to create the file. Failures are
// logged and retried: the node works without the socket.
func (s *Socket) Run(ctx context.Context, opened func()) {
	opened = sync.OnceFunc(opened)
	s.retry(ctx, "cannot serve Docker's API", func() error {
		defer opened()
		held, err := holder.Open(s.Path)
		if err != nil {
			return err
		}
		defer held.Close()
		return s.serve(ctx, held, opened)
	})
}

// serve returns nil when ctx ends, and an error when the socket is lost.
func (s *Socket) serve(ctx context.Context, held *holder.Socket, opened func()) error {
	if err := copyRights(s.EnginePath, s.Path); err != nil {
		return err
	}
	l, err := held.Listener()
	if err != nil {
		return err
	}
	opened()
	var loops sync.WaitGroup
	defer loops.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	loops.Go(func() { s.answer(ctx, l) })
	loops.Go(func() {
		s.retry(ctx, "starting another holder of Docker's socket", func() error { return held.Hold(ctx, s.Holder) })
	})
	loops.Go(func() { s.failCutOff(ctx) })
	for wait.Sleep(ctx, upkeepInterval) {
		if !held.Exists() {
			return errors.New(s.Path + " was removed")
		}
		if err := copyRights(s.EnginePath, s.Path); err != nil { // the engine may have started with other settings
			return err
		}
	}
	return nil
}

// answer serves clients until ctx ends. Later clients wait for the next daemon.
func (s *Socket) answer(ctx context.Context, l net.Listener) {
	requests, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	server := &http.Server{
		Handler: s.Handler, BaseContext: func(net.Listener) context.Context { return requests }, ConnContext: rpc.WithPeerAuthor,
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelWarn),
	}
	defer server.Close()
	go func() { _ = server.Serve(l) }() // ends with Shutdown
	<-ctx.Done()
	last, cancel := context.WithTimeout(requests, lastAnswers)
	defer cancel()
	_ = server.Shutdown(last) // streams never end by themselves
}

// failCutOff waits for the engine, and has the tasks with a dead socket replaced.
func (s *Socket) failCutOff(ctx context.Context) {
	wait.Poll(ctx, upkeepInterval, func() bool {
		tasks, err := s.FailCutOff(ctx)
		for _, name := range tasks {
			s.Log.Warn("a task has lost Docker's socket, which ended together with its holder: the task is replaced", "task", name)
		}
		return err == nil
	})
}

// retry repeats step until it succeeds or ctx ends.
func (s *Socket) retry(ctx context.Context, message string, step func() error) {
	for {
		began := time.Now()
		err := step()
		if err == nil || ctx.Err() != nil {
			return
		}
		s.Log.Warn(message, "err", err)
		if !wait.Sleep(ctx, upkeepInterval-time.Since(began)) {
			return
		}
	}
}
