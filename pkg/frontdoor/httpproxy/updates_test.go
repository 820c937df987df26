package httpproxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// TestUpdates replaces tasks while clients send requests that must not be repeated, on connections that they
// keep and on new ones. None may fail. ORCH_DOOR_REQUESTS is how many requests to send at least.
func TestUpdates(t *testing.T) { testUpdates(t, patience) }

// With the default limit, a task must read each request within onTheWay.
func TestUpdatesWithDefaultTimers(t *testing.T) {
	need.Quiet(t)
	testUpdates(t, defaultLimits.settle)
}

func testUpdates(t *testing.T, settleLimit time.Duration) {
	requests, _ := strconv.ParseInt(os.Getenv("ORCH_DOOR_REQUESTS"), 10, 64)
	requests = max(requests, 2000)
	var sent atomic.Int64
	begin := func(id int) (api.DoorBackend, *http.Server) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(echo), IdleTimeout: max(2*time.Second, settleLimit)}
		go server.Serve(listener)
		return taskAt(api.TaskID(fmt.Sprint("t", id)), listener.Addr()), server
	}
	first, old := begin(0)
	second, alsoOld := begin(1)
	f := start(t, first, second)
	f.limits.settle = settleLimit

	clients, failed := errgroup.WithContext(t.Context())
	for i := range 8 {
		client := f.client()
		client.Transport.(*http.Transport).ForceAttemptHTTP2 = i%2 == 0
		client.Transport.(*http.Transport).DisableKeepAlives = i == 7
		clients.Go(func() error {
			for n := sent.Add(1); n <= requests; n = sent.Add(1) {
				method, body := http.MethodPost, fmt.Sprint(n)
				if n%2 == 0 {
					method, body = http.MethodDelete, ""
				}
				r, _ := http.NewRequest(method, "https://example.com/", strings.NewReader(body))
				resp, err := client.Do(r)
				if err != nil {
					return fmt.Errorf("request %d of client %d: %w", n, i, err)
				}
				if got := bodyOf(t, resp); got != method+" example.com/ "+body {
					return fmt.Errorf("request %d of client %d: %s %q", n, i, resp.Status, got)
				}
			}
			return nil
		})
	}
	updates := 2
	for ; sent.Load() < requests && failed.Err() == nil; updates++ {
		third, next := begin(updates)
		first.Draining = true
		f.apply(planFor(first, second, third))
		if err := old.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		first, second, old, alsoOld = second, third, alsoOld, next
	}
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
	old.Close()
	alsoOld.Close()
	t.Logf("%d requests during %d updates", requests, updates-2)
}

// TestStop ends a front door while clients use it. Another one would take their new connections.
func TestStop(t *testing.T) {
	begun, finish := make(chan bool), make(chan bool)
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			begun <- true
			<-finish
		}
		echo(w, r)
	}))
	long := make(chan string)
	go func() {
		_, body := get(t, f.client(), "https://example.com/long")
		long <- body
	}()
	<-begun
	kept := f.client()
	kept.Transport.(*http.Transport).ForceAttemptHTTP2 = false
	get(t, kept, "https://example.com/")
	f.limits.leave = patience
	f.stop()
	eventually(t, func() bool {
		conn, err := net.Dial("tcp", f.cfg.HTTPS.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	resp, err := kept.Post("https://example.com/", "", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	if body := bodyOf(t, resp); body != "POST example.com/ x" || !resp.Close {
		t.Errorf("on a kept connection: %q, and the connection stays open", body)
	}
	finish <- true
	if body := <-long; body != "GET example.com/long " {
		t.Errorf("the open request: %q", body)
	}
	f.wait()
}

// Clients that keep unused connections do not delay the end.
func TestStopWithIdleClients(t *testing.T) {
	f := start(t, task(t, "t1", echo))
	f.limits.stop = time.Hour
	for _, client := range f.versions() {
		get(t, client, "https://example.com/")
	}
	f.stop()
	f.wait()
}
