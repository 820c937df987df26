package httpproxy

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// fixture is a front door with one route, to a task with a handler.
type fixture struct {
	*front
	log *lockedBuffer
}

func serve(t *testing.T, route api.HTTPRoute, handler http.HandlerFunc) *fixture {
	t.Helper()
	log := &lockedBuffer{}
	f := &fixture{front: prepare(t, Config{Log: slog.New(slog.NewTextHandler(log, nil))}), log: log}
	plan := planFor(task(t, "t1", handler))
	route.Host, route.Port, route.Plain = "example.com", 80, true
	plan.Routes[0].HTTPRoute = route
	f.apply(plan)
	f.run()
	return f
}

// do sends a request and returns the answer with its whole body. Redirects are not followed.
func (f *fixture) do(t *testing.T, method, path string, body io.Reader, header ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+f.cfg.HTTP.Addr().String()+path, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = "example.com"
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	transport := &http.Transport{DisableCompression: true}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(got)
}

type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.String()
}
