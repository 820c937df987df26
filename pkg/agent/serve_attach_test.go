package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// deaf starts no program, although its user has sent input.
type deaf struct{ Access }

func (deaf) Exec(_ context.Context, _ api.TaskID, _ *api.Exec, with api.Streams) (int, error) {
	_, err := io.ReadFull(with.In, make([]byte, 1)) // the rest of the data waits
	return 0, errors.Join(errors.New("no such program"), err)
}

// Nothing waits for a program that could not start.
func TestInputOfAProgramThatDoesNotStart(t *testing.T) {
	sec := managerSecurity(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	mux := rpc.NewMux()
	ServeAttach(mux, func() (Access, error) { return deaf{}, nil })
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- rpc.NewServer(mux, sec, slog.New(slog.DiscardHandler)).ServePeers(ctx, l, nil) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	d, err := rpc.Open(ctx, rpc.NewPool(sec).Manager(l.Addr().String()), api.CallTaskAttach, &api.AttachRequest{Exec: &api.Exec{}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Send(&rpc.Frame{Kind: api.FrameData, Data: []byte("input")}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Receive(); err == nil || !strings.Contains(err.Error(), "no such program") {
		t.Errorf("the user got %v", err)
	}
	await(t, "no goroutine holds the input", func() bool {
		stacks := make([]byte, 1<<20)
		return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "agent.streams")
	})
}
