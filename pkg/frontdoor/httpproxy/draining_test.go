package httpproxy

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// A front door keeps no unused connection to a draining task, also beside a WebSocket. The task's node would wait
// for it: see routing.Callers.
func TestDrainingTaskKeepsOnlyUsedConnections(t *testing.T) {
	for _, protocol := range []api.HTTPProtocol{"", api.ProtocolH2C} {
		var unused atomic.Int64 // connections that are open, and no WebSockets
		socketEnded := make(chan struct{})
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/chat" {
				return
			}
			defer close(socketEnded)
			if conn, err := websocket.Accept(w, r, nil); err == nil {
				<-conn.CloseRead(r.Context()).Done()
			}
		}))
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			unused.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1, http.StateHijacked: -1}[state])
		}
		s.Start()
		t.Cleanup(s.Close)
		f, plan := start(t), planFor(taskAt("t1", s.Listener.Addr()))
		plan.Routes[0].Protocol = protocol
		f.apply(plan)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		socket, _, err := websocket.Dial(ctx, "wss://example.com/chat", &websocket.DialOptions{HTTPClient: f.client()})
		if err != nil {
			t.Fatal(err)
		}
		get(t, f.client(), "https://example.com/")

		drained := planFor()
		drained.Routes = plan.Routes
		f.apply(drained)
		if !wait.Poll(ctx, time.Millisecond, func() bool { return unused.Load() == 0 }) {
			t.Errorf("protocol %q: %d unused connections stay", protocol, unused.Load())
		}
		_ = socket.CloseNow()
		select {
		case <-socketEnded:
		case <-ctx.Done():
			t.Errorf("protocol %q: the task's end of a closed WebSocket stays open", protocol)
		}
	}
}
