package webpages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

type fixedState struct{ api.Cluster }

func (s *fixedState) LastKnown() *api.Snapshot { return &api.Snapshot{Cluster: &s.Cluster} }
func (s *fixedState) Changed() <-chan struct{} { return nil }

// Strangers do not keep the leader busy, and a valid link works while they try.
func TestStrangers(t *testing.T) {
	mux, calls := rpc.NewMux(), 0
	rpc.Serve(mux, api.CallUISignIn, func(context.Context, *api.UISecret) (*api.UISecret, error) {
		calls++
		return nil, api.UsedUILink()
	})
	rpc.Serve(mux, api.CallUISignOut, func(context.Context, *api.UISecret) (*api.Empty, error) {
		calls++
		return nil, api.UsedUILink()
	})
	now := time.Now()
	state := &fixedState{api.Cluster{UI: &api.UISettings{Sessions: []api.UISession{{Digest: api.UIDigest("valid"), Link: true, Expires: now.Add(time.Hour)}}}}}
	s := &Shared{State: state, Client: rpc.NewHandlerClient(mux), unknown: rpc.NewLimiter[api.NodeID](unknownCodes, unknownCodeEvery, func() time.Time { return now })}
	ctx := rpc.WithCaller(t.Context(), rpc.Caller{Local: true})
	for range 100 {
		if _, err := s.SignIn(ctx, "wrong"); api.CodeOf(err) != api.CodeDenied || s.SignOut(ctx, "wrong") != nil {
			t.Fatalf("with a wrong secret: %v", err)
		}
	}
	if _, _ = s.SignIn(ctx, "valid"); calls != unknownCodes+1 {
		t.Errorf("%d calls have reached the leader", calls)
	}
}

// sourceConn is a connection from an address.
type sourceConn struct {
	net.Conn
	from   byte
	closed bool
}

func (c *sourceConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.from)} }
func (c *sourceConn) Close() error         { c.closed = true; return nil }

func TestSources(t *testing.T) {
	hook := limitSources()
	connect := func(from byte) bool {
		conn := &sourceConn{from: from}
		if hook(conn, http.StateNew); conn.closed {
			hook(conn, http.StateClosed)
		}
		return !conn.closed
	}
	for range maxConnectionsPerSource {
		connect(1)
	}
	if connect(1) || !connect(2) {
		t.Error("the limit is not for one source")
	}
	if hook(&sourceConn{from: 1}, http.StateClosed); !connect(1) {
		t.Error("a closed connection still counts")
	}
}

// Views share one stream of events, a user's views are limited, and a lost stream is replaced.
func TestViews(t *testing.T) {
	var streams atomic.Int32
	mux, lose, log := rpc.NewMux(), make(chan struct{}), slog.New(slog.DiscardHandler)
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) { return &api.NodeList{}, nil })
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) { return &api.ServiceList{}, nil })
	rpc.ServeStream(mux, api.CallEvents, func(ctx context.Context, _ *api.EventsRequest, send func(*api.Events) error) error {
		past := &api.Events{Events: make([]api.ClusterEvent, keptEvents)}
		past.Events[0] = api.ClusterEvent{Kind: api.KindNode, Name: fmt.Sprint("stream", streams.Add(1))}
		if err := send(past); err != nil {
			return err
		}
		select {
		case <-lose:
		case <-ctx.Done():
		}
		return errors.New("lost")
	})
	socket := filepath.Join(t.TempDir(), "socket")
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		_ = rpc.NewServer(mux, &rpc.Security{Now: time.Now}, log).ServeLocal(t.Context(), socket, "no such group")
	})
	session := NewLoopback(Visitor{Name: "vera", Role: api.UserViewer})
	page := &Server{Client: rpc.NewLocalClient(socket), Sessions: session, Log: log}
	page.feed.ctx, page.feed.client = t.Context(), page.Client
	server := httptest.NewServer(page.handler())
	defer server.Close()

	first := func(path string) (m message) {
		r, _ := http.NewRequestWithContext(t.Context(), "GET", server.URL+"/api/view"+path, nil)
		r.Header.Set("Authorization", "Bearer "+session.Code)
		res, err := server.Client().Do(r)
		if err == nil {
			defer res.Body.Close()
			err = json.NewDecoder(res.Body).Decode(&m)
		}
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	shows := func(path, text string) {
		t.Helper()
		for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			if m := first(path); strings.Contains(m.View+m.Error, text) {
				return
			} else if time.Since(start) > time.Minute {
				t.Fatalf("%s lacks %q: %.500v", path, text, m)
			}
		}
	}
	shows("/events?rows=all", "These are the latest 1000")
	const views = 20
	for range views {
		shows("/events?kind=node", "/nodes/stream")
	}
	before := streams.Load()
	if before >= views { // more than one only if the machine stood still
		t.Errorf("%d streams of events", before)
	}
	close(lose)
	for start := time.Now(); streams.Load() == before; first("/nodes") {
		if time.Since(start) > time.Minute {
			t.Fatal("a lost stream is not replaced")
		}
	}
	page.views.add("vera", maxViews)
	shows("/nodes", "close some tabs")
}
