package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/pki"
)

// The tests of the server's timers run under synctest, whose clock needs connections in memory.

// socketBuffer is how many bytes such a connection holds for its reader.
const socketBuffer = 1 << 20

// serveInMemory runs a manager until the test ends. It counts the reports. A stream of the state lasts twice bodyTime.
func serveInMemory(t *testing.T, c *cluster) (l *bufconn.Listener, reports *atomic.Int32) {
	l, reports = bufconn.Listen(socketBuffer), new(atomic.Int32)
	mux := NewMux()
	Serve(mux, pingCall(api.CallReport.Path), func(_ context.Context, p *ping) (*ping, error) {
		reports.Add(1)
		return p, nil
	})
	ServeStream(mux, pingStream(api.CallStreamState.Path), func(ctx context.Context, _ *ping, send func(*ping) error) error {
		wait.Sleep(ctx, 2*bodyTime)
		return errors.Join(ctx.Err(), send(&ping{}))
	})
	server, done := NewServer(mux, c.node(t, api.RoleManager), slog.New(slog.DiscardHandler)), make(chan error, 1)
	go func() { done <- server.ServePeers(t.Context(), l, nil) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l, reports
}

func dialInMemory(t *testing.T, l *bufconn.Listener) net.Conn {
	t.Helper()
	conn, err := l.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// workerInMemory returns the client of a new worker. It has only one connection.
func workerInMemory(t *testing.T, c *cluster, l *bufconn.Listener) *Client {
	t.Helper()
	config, err := c.node(t, api.RoleWorker).client(pki.RoleName(api.RoleManager), protocolAPI)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := handshake(t.Context(), dialInMemory(t, l), "manager", config)
	if err == nil {
		conn, err = awaitGreeting(conn, "manager")
	}
	return newClient(func(context.Context) (net.Conn, error) { return conn, err })
}

// untilClosed returns how long the other side keeps a connection open, but at most an hour.
func untilClosed(conn net.Conn) time.Duration {
	began := time.Now()
	_ = conn.SetReadDeadline(began.Add(time.Hour))
	_, _ = io.Copy(io.Discard, conn)
	return time.Since(began)
}

// A request whose body does not arrive ends after bodyTime. It reaches no procedure, and does not affect other nodes.
func TestMessageWithoutData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		l, reports := serveInMemory(t, c)
		never, end := io.Pipe()
		defer end.Close()
		began := time.Now()
		status, text, err := send(t, workerInMemory(t, c, l), api.CallReport.Path, never)
		if took := time.Since(began); status == http.StatusOK || took != bodyTime || reports.Load() != 0 {
			t.Errorf("after %v: %d %q, %v; %d calls reached the procedure", took, status, text, err, reports.Load())
		}
		if _, err := call(t, workerInMemory(t, c, l), api.CallReport.Path); err != nil {
			t.Errorf("another worker: %v", err)
		}
	})
}

// The time limit for requests does not end calls in progress.
func TestStreamOutlastsBodyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		l, _ := serveInMemory(t, c)
		began := time.Now()
		err := Follow(t.Context(), workerInMemory(t, c, l), pingStream(api.CallStreamState.Path), &ping{}, func(*ping) error { return nil })
		if took := time.Since(began); err != nil || took != 2*bodyTime {
			t.Errorf("the stream ended after %v: %v", took, err)
		}
	})
}

// Silent connections above the limit are closed at once, and the others when the time for a handshake has passed.
func TestSilentGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const over = 10
		c := newCluster(t)
		l, _ := serveInMemory(t, c)
		var silent []net.Conn
		for range maxGuestsPerSource + over {
			silent = append(silent, dialInMemory(t, l))
		}
		for _, conn := range silent[:over] {
			if took := untilClosed(conn); took != 0 {
				t.Errorf("a connection above the limit was open for %v", took)
			}
		}
		if took := untilClosed(silent[over]); took != dialTimeout {
			t.Errorf("a connection within the limit was open for %v, want %v", took, dialTimeout)
		}
		if _, err := call(t, workerInMemory(t, c, l), api.CallReport.Path); err != nil {
			t.Errorf("a member afterwards: %v", err)
		}
	})
}

// A guest that sends only the start of a request is disconnected after guestTime.
func TestSlowGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		sec := c.node(t, api.RoleManager)
		l := bufconn.Listen(socketBuffer)
		g := newGate(l, sec, nil, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		server := NewServer(NewMux(), sec, slog.New(slog.DiscardHandler))
		srv := server.server(server.guard(server.mux))
		srv.Protocols.SetHTTP2(true)
		srv.ConnContext = withPeer
		done := make(chan error, 2)
		go func() { done <- g.run(ctx) }()
		go func() { done <- serve(ctx, srv, g) }()
		defer func() {
			cancel()
			if err := errors.Join(<-done, <-done); err != nil {
				t.Error(err)
			}
		}()
		conn := tls.Client(dialInMemory(t, l), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocolAPI}, MinVersion: tls.VersionTLS13})
		defer conn.Close()
		// The preface, settings, and the start of a frame of headers.
		if _, err := io.WriteString(conn, http2Preface+"\x00\x00\x00\x04\x00\x00\x00\x00\x00"+"\x00\x10\x00\x01\x00\x00\x00\x00\x01"); err != nil {
			t.Fatal(err)
		}
		if took := untilClosed(conn); took != guestTime {
			t.Errorf("the connection was open for %v, want %v", took, guestTime)
		}
	})
}

const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
