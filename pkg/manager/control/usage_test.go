package control

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveLoad adds a ready worker that answers with load.
func (s *site) serveLoad(t *testing.T, name string, load func(context.Context, *api.LoadRequest) (*api.Load, error)) {
	t.Helper()
	j, listener, mux := s.member(t, api.RoleWorker), must(net.Listen("tcp", "127.0.0.1:0")), rpc.NewMux()
	rpc.Serve(mux, api.CallLoad, load)
	node, addr := *s.Replica.Snapshot().Nodes[j.node.ID], listener.Addr().(*net.TCPAddr).AddrPort()
	node.Hostname, node.State, node.Addr, node.APIPort = name, api.NodeReady, addr.Addr(), addr.Port()
	must(s.Replica.Commit(deadline(t), []api.Change{{Node: &node}}))
	done := make(chan error, 1)
	go func() {
		done <- rpc.NewServer(mux, j.sec, slog.New(slog.DiscardHandler)).ServePeers(t.Context(), hangsUp{listener, t.Context()}, nil)
	}()
	t.Cleanup(func() { <-done })
}

// Nodes that hang or measure nothing have an error, and others their figures. A late answer is used.
func TestUsageOfOddNodes(t *testing.T) {
	s, wake := newSite(t), make(chan struct{})
	load := &api.Load{Span: time.Second, Machine: api.Consumed{Memory: 5}}
	s.serveLoad(t, "good", func(context.Context, *api.LoadRequest) (*api.Load, error) { return load, nil })
	s.serveLoad(t, "hung", func(ctx context.Context, _ *api.LoadRequest) (*api.Load, error) {
		select {
		case <-wake:
		case <-ctx.Done():
		}
		return load, ctx.Err()
	})
	s.serveLoad(t, "zero", func(context.Context, *api.LoadRequest) (*api.Load, error) { return &api.Load{}, nil })
	await := func(hung string) {
		t.Helper()
		want := "good 5 , hung " + hung + ", zero 0 has measured nothing"
		until(t, want, func() error {
			var nodes []string
			for _, n := range must(s.Observe.Usage(t.Context(), &api.UsageRequest{})).Nodes[1:] { // after the manager
				nodes = append(nodes, fmt.Sprint(n.Name, " ", n.Memory, " ", n.Error))
			}
			if got := strings.Join(nodes, ", "); got != want {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
	}
	await("0 does not answer")
	close(wake)
	await("5 ")
}

func TestHistoryRequests(t *testing.T) {
	s := newSite(t)
	for _, req := range []api.HistoryRequest{{Kind: api.KindTask}, {Span: -time.Second}, {Span: api.MaxHistory + 1}} {
		if _, err := s.Observe.History(t.Context(), &req); api.CodeOf(err) != api.CodeInvalid {
			t.Errorf("%+v: %v", req, err)
		}
	}
}
