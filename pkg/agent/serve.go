package agent

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/logfilter"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

// with returns a handler that first opens the node component that it needs. Opening fails while the node is
// in no cluster.
func with[Part, Req, Res any](open func(context.Context) (Part, error), handle func(context.Context, Part, *Req) (Res, error)) func(context.Context, *Req) (Res, error) {
	return func(ctx context.Context, req *Req) (Res, error) {
		part, err := open(ctx)
		if err != nil {
			var none Res
			return none, err
		}
		return handle(ctx, part, req)
	}
}

// ServeOutput lets managers read the output of tasks. kept lists the output of ended tasks.
func ServeOutput(mux *rpc.Mux, output Output, filter logfilter.Filter, kept func(*api.KeptLogsRequest) *api.KeptLogs) {
	all := func(ctx context.Context, id api.TaskID, options api.LogOptions, send func(*api.LogChunk) error) error {
		var mu sync.Mutex
		stdout := &chunkWriter{mu: &mu, send: send, stamped: options.Timestamps}
		stderr := &chunkWriter{mu: &mu, send: send, stamped: options.Timestamps, stderr: true}
		options.Timestamps = true // for LogChunk.At
		return output.Logs(ctx, id, options, stdout, stderr)
	}
	rpc.Serve(mux, api.CallKeptLogs, func(_ context.Context, req *api.KeptLogsRequest) (*api.KeptLogs, error) { return kept(req), nil })
	rpc.ServeStream(mux, api.CallTaskLogs, func(ctx context.Context, req *api.TaskLogsRequest, send func(*api.LogChunk) error) error {
		ofTask := func(ctx context.Context, options api.LogOptions, send func(*api.LogChunk) error) error {
			return all(ctx, req.Task, options, send)
		}
		err := logbatch.Send(req.Options, send, func(add func(*api.LogChunk) error) error {
			return filter.Read(ctx, ofTask, req.Options, add)
		})
		if err != nil && (ctx.Err() != nil || errors.Is(err, api.ErrRuntimeUnavailable)) { // a manager that follows the output asks again
			return api.Errorf(api.CodeUnavailable, "%v", err)
		}
		return err
	})
}

// chunkWriter sends what a task wrote to one of its outputs. Each Write has a line, or a part of one,
// after its time.
type chunkWriter struct {
	mu      *sync.Mutex
	send    func(*api.LogChunk) error
	stamped bool // send the text with its time
	stderr  bool
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	chunk := &api.LogChunk{Stderr: w.stderr, Data: p}
	stamp, text, _ := bytes.Cut(p, []byte(" "))
	if at, err := time.Parse(time.RFC3339Nano, string(stamp)); err == nil {
		if chunk.At = at; !w.stamped {
			chunk.Data = text
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.send(chunk); err != nil {
		return 0, err
	}
	return len(p), nil
}

// PathKind is what a node has at a path.
type PathKind int

// The kinds of paths.
const (
	NoPath PathKind = iota
	EmptyDirectory
	FilledDirectory
	File
)

// ServePaths tells managers what the node has at some paths. A leader of 0.6.0 also creates the missing ones.
func ServePaths(mux *rpc.Mux, look func(path string) PathKind, create func(ctx context.Context, path string) error) {
	rpc.Serve(mux, api.CallMissingPaths, func(ctx context.Context, req *api.Paths) (*api.Paths, error) {
		answer := &api.Paths{}
		for _, path := range req.Paths {
			switch kind := look(path); {
			case kind == EmptyDirectory:
				answer.Empty = append(answer.Empty, path)
			case kind == File:
				answer.Files = append(answer.Files, path)
			case kind == NoPath && !req.Create:
				answer.Paths = append(answer.Paths, path)
			case kind == NoPath:
				if err := create(ctx, path); err != nil {
					return nil, err
				}
			}
		}
		return answer, nil
	})
}

// ServeListeners lets managers ask where the node's own processes listen.
func ServeListeners(mux *rpc.Mux, list func() (*api.Listeners, error)) {
	rpc.Serve(mux, api.CallListeners, func(context.Context, *api.Empty) (*api.Listeners, error) { return list() })
}
