package webpages

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// The page on managers calls the local socket, whose callers get passwords unless they decline. A manager of 0.6.0
// sends them anyway.
func TestPagesHaveNoPasswords(t *testing.T) {
	mux, log := rpc.NewMux(), slog.New(slog.DiscardHandler)
	rpc.ServeStream(mux, api.CallEvents, func(ctx context.Context, _ *api.EventsRequest, send func(*api.Events) error) error {
		err := send(&api.Events{})
		<-ctx.Done()
		return err
	})
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return &api.NodeList{Nodes: []api.NodeEntry{{Node: api.Node{Hostname: "old", Role: api.RoleManager}}}}, nil
	})
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		db := api.Service{Spec: api.ServiceSpec{Name: "db", Task: api.TaskSpec{Env: []string{"PASSWORD=hunter22"}}}}
		return &api.ServiceList{Services: []api.ServiceEntry{{Service: db}}}, nil
	})
	manager := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !rpc.WantsNoPasswords(r) {
			t.Errorf("%s may have passwords", r.URL.Path)
		}
		mux.ServeHTTP(w, r)
	})
	socket := filepath.Join(t.TempDir(), "socket")
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		_ = rpc.NewServer(manager, &rpc.Security{Now: time.Now}, log).ServeLocal(t.Context(), socket, "no such group")
	})
	session := NewLoopback(Visitor{Role: api.UserViewer})
	page := &Server{Client: rpc.NewLocalClient(socket), Sessions: session, Log: log}
	page.feed.ctx, page.feed.client = t.Context(), page.Client
	server := httptest.NewServer(page.handler())
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var shown message
	for shown.View == "" && wait.Sleep(ctx, 10*time.Millisecond) { // until the socket listens
		r, _ := http.NewRequestWithContext(ctx, "GET", server.URL+"/api/view/services/db/definition", nil)
		r.Header.Set("Authorization", "Bearer "+session.Code)
		if res, err := server.Client().Do(r); err == nil {
			_ = json.NewDecoder(res.Body).Decode(&shown)
			res.Body.Close()
		}
	}
	if !strings.Contains(shown.View, api.Hidden) || strings.Contains(shown.View, "hunter22") {
		t.Errorf("the page: %+v", shown)
	}
}
