package taskcmd

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A connection above the limit waits until another one has ended, and the user is told.
func TestForwardsAboveTheLimit(t *testing.T) {
	var streams atomic.Int64
	mux := rpc.NewMux()
	rpc.ServeDuplex(mux, api.CallAttach, func(_ context.Context, _ *api.AttachRequest, user *rpc.Duplex) error { // a task that echoes
		streams.Add(1)
		err := user.SendJSON(api.FrameAttached, api.Attached{Task: "blog_db.1"})
		for err == nil {
			var f *rpc.Frame
			if f, err = user.Receive(); err == nil {
				err = user.Send(f)
			}
			if err == nil && f.Kind == api.FrameEnd {
				return nil
			}
		}
		return err
	})
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	told, errOut := io.Pipe()
	f := &forwarder{client: rpc.NewLocalClient(clitest.ServeLocal(t, mux)), task: "db", errOut: errOut, open: make(chan struct{}, 2)}
	go func() { _ = f.accept(t.Context(), l, 5432) }()
	var conns []net.Conn
	for range 3 {
		conn, err := net.Dial("tcp4", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
		if _, err := conn.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	answers := func(n int) {
		t.Helper()
		if _, err := io.ReadFull(conns[n], make([]byte, 1)); err != nil {
			t.Fatalf("connection %d: %v", n, err)
		}
	}
	answers(0)
	answers(1)
	line := make(chan string, 1)
	go func() { text, _ := bufio.NewReader(told).ReadString('\n'); line <- text }()
	if text := clitest.Within(t, "the user is told", line); !strings.Contains(text, "2 connections are open") || streams.Load() != 2 {
		t.Errorf("%d streams are open, and the user was told %q", streams.Load(), text)
	}
	conns[0].Close()
	answers(2)
}
