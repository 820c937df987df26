package httpproxy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/keeper"
)

// followed is a front door that follows a daemon.
type followed struct {
	socket string
	keeper *keeper.Keeper
	addr   string        // of the cleartext port
	opened chan struct{} // closed when addr is set
	stop   context.CancelFunc
	ended  chan error
}

func (f *followed) listen(t *testing.T) {
	t.Helper()
	k, err := keeper.Listen(f.socket, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	k.SetSecrets(&api.DoorSecrets{})
	t.Cleanup(func() { k.Close() })
	f.keeper = k
}

func (f *followed) apply(t *testing.T, plan *api.DoorPlan) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	apply := func() {
		if err := f.keeper.Apply(ctx, plan, []api.TaskID{"door"}); err != nil {
			t.Fatal(err)
		}
	}
	apply()
	select {
	case <-f.opened:
		apply() // the keeper does not wait for a front door that serves nobody yet
	case <-ctx.Done():
		t.Fatal("the front door does not open")
	}
}

func follow(t *testing.T) *followed {
	t.Helper()
	f := &followed{socket: filepath.Join(t.TempDir(), "http", "shared", "door.sock"), opened: make(chan struct{}), ended: make(chan error, 1)}
	f.listen(t)
	log := slog.New(slog.DiscardHandler)
	node := &Node{Socket: f.socket, Task: "door", Log: log, Open: func() (*Door, error) {
		listen := func() net.Listener {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Error(err)
			}
			return l
		}
		cfg := Config{HTTP: listen(), HTTPS: listen(), Log: log}
		f.addr = cfg.HTTP.Addr().String()
		close(f.opened)
		return New(cfg), nil
	}}
	ctx, stop := context.WithCancel(context.Background())
	f.stop = stop
	go func() { f.ended <- node.Serve(ctx) }()
	t.Cleanup(stop)
	return f
}

func TestNode(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Host) }))
	t.Cleanup(backend.Close)
	at := netip.MustParseAddrPort(backend.Listener.Addr().String())
	plan := func(index api.Index, host string) *api.DoorPlan {
		return &api.DoorPlan{Version: api.Version{Index: index},
			Routes:   []api.DoorRoute{{HTTPRoute: api.HTTPRoute{Host: host, Port: at.Port(), Plain: true}, Service: "web"}},
			Services: []api.DoorService{{Name: "web", Backends: []api.DoorBackend{{Task: "t", Addr: at.Addr()}}}}}
	}
	f := follow(t)
	answers := func(host string, want int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+f.addr, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = host
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != want {
			t.Errorf("%s: %s, want %d: %v", host, res.Status, want, err)
		}
	}
	f.apply(t, plan(1, "a.example.com"))
	answers("a.example.com", http.StatusOK)
	f.apply(t, plan(2, "b.example.com"))
	answers("a.example.com", http.StatusNotFound)
	answers("b.example.com", http.StatusOK)

	if err := f.keeper.Close(); err != nil { // the daemon restarts
		t.Fatal(err)
	}
	answers("b.example.com", http.StatusOK)
	f.listen(t)
	f.apply(t, plan(3, "c.example.com"))
	answers("c.example.com", http.StatusOK)

	http.DefaultClient.CloseIdleConnections() // the front door would wait for them
	f.stop()
	if err := <-f.ended; err != nil {
		t.Error(err)
	}
}
