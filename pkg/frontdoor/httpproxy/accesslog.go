package httpproxy

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// accessDelay and accessBatch limit the buffering of lines: in time, and in bytes.
	accessDelay = time.Second
	accessBatch = 64 << 10
	// accessPending limits the bytes that wait for a slow reader. Further lines are dropped.
	accessPending = 1 << 20
	// accessField limits what a client can write into a field.
	accessField = 2 << 10
	// accessClose is how long the end of the process waits for the reader.
	accessClose = 2 * time.Second
)

// accessLog writes an api.DoorRequest for each request. A slow reader delays no request.
type accessLog struct {
	out io.Writer
	log *slog.Logger

	mu      sync.Mutex
	lines   []byte
	dropped int
	timer   *time.Timer // writes the lines
	full    bool        // the timer has been told not to wait

	writing chan struct{} // full while a goroutine writes
	written []byte        // the last batch of lines; its buffer is reused
}

func newAccessLog(out io.Writer, log *slog.Logger) *accessLog {
	return &accessLog{out: out, log: log, writing: make(chan struct{}, 1)}
}

func (l *accessLog) add(request *api.DoorRequest) {
	line := appendLine(make([]byte, 0, 512), request) // usually on the stack
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) >= accessPending {
		l.dropped++
		return
	}
	first := len(l.lines) == 0
	l.lines = append(l.lines, line...)
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(accessDelay, l.flush)
	case first:
		l.timer.Reset(accessDelay)
	case !l.full && len(l.lines) >= accessBatch:
		l.full = true
		l.timer.Reset(0)
	}
}

// flush writes the lines that wait.
func (l *accessLog) flush() {
	l.writing <- struct{}{}
	defer func() { <-l.writing }()
	l.mu.Lock()
	lines, dropped := l.lines, l.dropped
	l.lines, l.dropped, l.full = l.written[:0], 0, false
	l.mu.Unlock()
	l.written = lines
	if len(lines) == 0 {
		return
	}
	if _, err := l.out.Write(lines); err != nil {
		l.log.Warn("the access log lost lines", "err", err)
	}
	if dropped > 0 {
		l.log.Warn("the access log lost lines, because its reader is too slow", "lines", dropped)
	}
}

// close writes the last lines, unless the reader hangs.
func (l *accessLog) close() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.flush()
	}()
	select {
	case <-done:
	case <-time.After(accessClose):
		l.log.Warn("the access log lost its last lines, because its reader hangs")
	}
}

// line describes a request with its answer.
func (e *exchange) line(r *http.Request, took time.Duration) api.DoorRequest {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	if !strings.HasPrefix(path, "/") { // http://USER:PASSWORD@HOST/PATH is possible
		path = r.URL.Path
	}
	client, _, _ := net.SplitHostPort(r.RemoteAddr) // see identify
	referer, _, _ := strings.Cut(r.Referer(), "?")
	failure := ""
	if e.failure != nil {
		failure = cut(e.failure.Error())
	}
	return api.DoorRequest{
		Time: e.start.UTC().Truncate(time.Millisecond), Service: e.service, Task: e.task, Client: client,
		Host: cut(r.Host), Method: cut(r.Method), Path: cut(path), Protocol: r.Proto,
		Status: e.status, Bytes: e.bytes, Duration: took.Round(time.Microsecond).Seconds(),
		UserAgent: cut(r.UserAgent()), Referer: cut(referer), Error: failure,
	}
}

func cut(s string) string { return s[:min(len(s), accessField)] }
