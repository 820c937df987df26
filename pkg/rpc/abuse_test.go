package rpc

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// send sends a plain body to a procedure, and returns the status and the body of the answer.
func send(t *testing.T, c *Client, procedure string, body io.Reader, header ...string) (int, string, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(deadline(t), http.MethodPost, baseURL+procedure, body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := c.http.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return res.StatusCode, string(text), err
}

// Invalid messages of a worker reach no procedure and do not affect other nodes.
func TestInvalidMessages(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	invalid, valid := NewPool(c.node(t, api.RoleWorker)).Manager(n.addr), c.node(t, api.RoleWorker)
	var bomb bytes.Buffer
	packer := gzip.NewWriter(&bomb)
	for range 64 {
		_, _ = packer.Write(make([]byte, 1<<20))
	}
	_ = packer.Close()
	tests := []struct {
		name   string
		body   io.Reader
		header []string
	}{
		{"a too large message", strings.NewReader(`{"Text":"` + strings.Repeat("x", maxWorkerMessage) + `"}`), nil},
		{"an endless message", io.MultiReader(strings.NewReader(`{"Text":"`), endless{}), nil},
		{"deep nesting", strings.NewReader(`{"Text":` + strings.Repeat("[", 1<<20)), nil},
		{"deep nesting in an unknown field", strings.NewReader(`{"Other":` + strings.Repeat(`{"a":`, 1<<18)), nil},
		{"a large message, compressed", &bomb, []string{"Content-Encoding", "gzip"}},
		{"no JSON", strings.NewReader("\x00\xff"), nil},
		{"a large header", strings.NewReader("{}"), []string{"X-Large", strings.Repeat("x", 1<<20)}},
		{"another protocol", strings.NewReader("{}"), []string{"Content-Type", "text/xml"}},
	}
	for _, tt := range tests {
		before := n.calls.Load()
		status, text, err := send(t, invalid, api.CallReport.Path, tt.body, tt.header...)
		if err == nil && status == http.StatusOK || n.calls.Load() != before {
			t.Errorf("%s: %d %.100q, %v; reached a procedure: %v", tt.name, status, text, err, n.calls.Load() != before)
		}
		if _, err := echo(t, valid, n.addr, api.CallReport.Path); err != nil {
			t.Errorf("another worker after %s: %v", tt.name, err)
		}
	}
}

// endless is an endless stream of spaces.
type endless struct{}

func (endless) Read(b []byte) (int, error) { return copy(b, bytes.Repeat([]byte{' '}, len(b))), nil }

// The number of a worker's calls in progress is limited, without an effect on other nodes.
func TestLimitOfCalls(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		ServeStream(m, pingStream(api.CallStreamState.Path), func(ctx context.Context, _ *ping, send func(*ping) error) error {
			if err := send(&ping{}); err != nil {
				return err
			}
			<-ctx.Done()
			return nil
		})
	})
	greedy := NewPool(c.node(t, api.RoleWorker)).Manager(n.addr)
	if _, err := call(t, greedy, api.CallReport.Path); err != nil { // opens the connection for all calls
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(deadline(t))
	defer cancel()
	begun, ended := make(chan struct{}, maxCalls), make(chan error, 2*maxCalls)
	stream := func() {
		ended <- Follow(ctx, greedy, pingStream(api.CallStreamState.Path), &ping{}, func(*ping) error { begun <- struct{}{}; return nil })
	}
	for range maxCalls {
		go stream()
	}
	for range maxCalls {
		select {
		case <-begun:
		case err := <-ended:
			t.Fatal(err)
		}
	}
	go stream()
	if err := <-ended; api.CodeOf(err) != api.CodeUnavailable || err == nil || !strings.Contains(err.Error(), "calls in progress") {
		t.Errorf("a call above the limit: %v", err)
	}
	for _, role := range []api.Role{api.RoleWorker, api.RoleManager} {
		if _, err := echo(t, c.node(t, role), n.addr, api.CallReport.Path); err != nil {
			t.Errorf("another %s: %v", role, err)
		}
	}
	select {
	case err := <-ended:
		t.Errorf("a stream ended: %v", err)
	default:
	}
	cancel()
	for range maxCalls {
		<-ended
	}
	for ok := false; !ok; { // until the server notices the end of the calls
		_, err := call(t, greedy, api.CallReport.Path)
		if ok = err == nil; !ok && api.CodeOf(err) != api.CodeUnavailable {
			t.Fatal(err)
		}
	}
}

func TestLimitOfConnections(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	greedy := c.node(t, api.RoleWorker)
	target := target{n.addr, "manager.role.orch"}
	var open []net.Conn
	defer func() {
		for _, conn := range open {
			conn.Close()
		}
	}()
	for range maxConnections {
		conn, err := greedy.dialAPI(deadline(t), target)
		if err != nil {
			t.Fatalf("connection %d: %v", len(open), err)
		}
		open = append(open, conn)
	}
	if conn, err := greedy.dialAPI(deadline(t), target); err == nil {
		conn.Close()
		t.Error("a connection above the limit was accepted")
	}
	for _, role := range []api.Role{api.RoleWorker, api.RoleManager} {
		if _, err := echo(t, c.node(t, role), n.addr, api.CallReport.Path); err != nil {
			t.Errorf("another %s: %v", role, err)
		}
	}
	open[0].Close()
	for ctx := deadline(t); ; {
		conn, err := greedy.dialAPI(ctx, target)
		if err == nil {
			open[0] = conn
			return
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
}

// A manager limits the size of a worker's answers.
func TestLargeAnswer(t *testing.T) {
	c := newCluster(t)
	worker := start(t, c.node(t, api.RoleWorker), func(m *Mux) {
		Serve(m, pingCall(api.CallClock.Path), func(context.Context, *ping) (*ping, error) {
			return &ping{strings.Repeat("x", maxMessage)}, nil
		})
		ServeStream(m, pingStream(api.CallTaskLogs.Path), func(_ context.Context, _ *ping, send func(*ping) error) error {
			return send(&ping{strings.Repeat("x", maxMessage)})
		})
	})
	ap := netip.MustParseAddrPort(worker.addr)
	client := NewPool(c.node(t, api.RoleManager)).Node(&api.Node{ID: worker.id(), Addr: ap.Addr(), APIPort: ap.Port()})
	if _, err := call(t, client, api.CallClock.Path); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("a message: %v", err)
	}
	got := 0
	err := Follow(deadline(t), client, pingStream(api.CallTaskLogs.Path), &ping{}, func(*ping) error { got++; return nil })
	if err == nil || got != 0 {
		t.Errorf("a stream: %v, %d messages", err, got)
	}
}

func TestQuota(t *testing.T) {
	q := newQuota(2, 3)
	for i, step := range []struct {
		id   api.NodeID
		n    int64
		want bool
	}{{"a", 2, true}, {"a", 1, false}, {"b", 2, false}, {"b", 1, true}, {"c", 1, false}} {
		if got := q.take(step.id, step.n); got != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
	q.give("a", 2)
	if !q.take("c", 2) {
		t.Error("a returned share still counts")
	}
	if got := fmt.Sprint(q.used, q.total); got != "map[b:1 c:2] 3" {
		t.Error(got)
	}
}

// HandleStreamWithin ends the stream of a client that does not read.
func TestStreamWithin(t *testing.T) {
	c := newCluster(t)
	ended := make(chan error, 1)
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		ServeStreamWithin(m, pingStream("/t/Within"), 200*time.Millisecond, func(_ context.Context, _ *ping, send func(*ping) error) error {
			large := &ping{strings.Repeat("x", 1<<20)}
			for {
				if err := send(large); err != nil {
					ended <- err
					return err
				}
			}
		})
	})
	reads := make(chan struct{})
	go func() {
		_ = Follow(deadline(t), NewPool(c.node(t, api.RoleManager)).Manager(n.addr), pingStream("/t/Within"), &ping{}, func(*ping) error {
			<-reads
			return errors.New("enough")
		})
	}()
	defer close(reads)
	select {
	case <-ended:
	case <-deadline(t).Done():
		t.Error("the server still waits for the client")
	}
}

// Users may send only small requests to procedures that need no admin.
func TestLimitOfUserRequests(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix("/orch.cluster/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			held, err := Hold(w, r)
			if err != nil {
				WriteError(w, r, err)
				return
			}
			held.Release()
		}))
	})
	user := NewPool(c.node(t, api.RoleUser)).Manager(n.addr)
	large := strings.Repeat(" ", maxGuestMessage) + "{}"
	for procedure, want := range map[string]int{
		api.CallTasks.Path: http.StatusBadRequest, api.CallRenew.Path: http.StatusBadRequest, api.CallScale.Path: http.StatusOK,
	} {
		if status, text, err := send(t, user, procedure, strings.NewReader(large)); status != want || err != nil {
			t.Errorf("%s: %d %q, %v; want %d", procedure, status, text, err, want)
		}
		if status, text, err := send(t, user, procedure, strings.NewReader("{}")); status != http.StatusOK || err != nil {
			t.Errorf("a small %s: %d %q, %v", procedure, status, text, err)
		}
	}
}

// The size of large requests in progress is limited, for each caller and for all. Small requests
// and those of managers are answered meanwhile.
func TestLimitOfLargeRequests(t *testing.T) {
	c := newCluster(t)
	answer := make(chan struct{})
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix(api.CallScale.Path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			held, err := Hold(w, r)
			if err != nil {
				WriteError(w, r, err)
				return
			}
			defer held.Release()
			<-answer
		}))
	})
	taken := func() int64 {
		largeRequests.mu.Lock()
		defer largeRequests.mu.Unlock()
		return largeRequests.total
	}
	waitTaken := func(want int64) {
		t.Helper()
		for ctx := deadline(t); taken() != want; {
			if ctx.Err() != nil {
				t.Fatalf("%d bytes count, want %d", taken(), want)
			}
			time.Sleep(time.Millisecond)
		}
	}
	large := func() io.Reader { return strings.NewReader(strings.Repeat(" ", maxGuestMessage) + "{}") }
	refused := func(who string, client *Client, procedure string) {
		t.Helper()
		status, text, err := send(t, client, procedure, large())
		if status != http.StatusServiceUnavailable || !strings.Contains(text, "wait a moment") || err != nil {
			t.Errorf("%s, %s: %d %q, %v", who, procedure, status, text, err)
		}
	}

	first := NewPool(c.node(t, api.RoleUser)).Manager(n.addr)
	held := make(chan int, 1)
	go func() {
		status, _, _ := send(t, first, api.CallScale.Path, strings.NewReader(strings.Repeat(" ", maxMessage)))
		held <- status
	}()
	waitTaken(maxMessage)
	refused("a caller at its limit", first, api.CallScale.Path)
	refused("a caller at its limit", first, api.CallDeploy.Path)
	var half []*io.PipeWriter // incomplete bodies
	defer func() {
		for _, w := range half {
			w.Close()
		}
	}()
	for i := 1; i < maxHeld/maxMessage; i++ {
		body, w := io.Pipe()
		half = append(half, w)
		client := NewPool(c.node(t, api.RoleUser)).Manager(n.addr)
		go func() { _, _, _ = send(t, client, api.CallDeploy.Path, body) }()
		if _, err := w.Write(make([]byte, maxGuestMessage+1)); err != nil {
			t.Fatal(err)
		}
		waitTaken(int64(i+1) * maxMessage)
	}
	for _, procedure := range []string{api.CallScale.Path, api.CallDeploy.Path} {
		refused("another caller", NewPool(c.node(t, api.RoleUser)).Manager(n.addr), procedure)
	}
	for _, role := range []api.Role{api.RoleWorker, api.RoleUser} {
		if _, err := call(t, NewPool(c.node(t, role)).Manager(n.addr), api.CallAdmit.Path); err != nil {
			t.Errorf("a small request of a %s: %v", role, err)
		}
	}
	manager := NewPool(c.node(t, api.RoleManager)).Manager(n.addr)
	if status, text, err := send(t, manager, api.CallDeploy.Path, large()); status != http.StatusOK || err != nil {
		t.Errorf("a large request of a manager: %d %q, %v", status, text, err)
	}

	close(answer)
	if status := <-held; status != http.StatusOK {
		t.Errorf("the first large request: %d", status)
	}
	for _, w := range half {
		w.Close()
	}
	waitTaken(0)
	if status, text, err := send(t, first, api.CallScale.Path, large()); status != http.StatusOK || err != nil {
		t.Errorf("a large request afterwards: %d %q, %v", status, text, err)
	}
}

// The leader stores the errors of a node's work, such as those of backups.
func TestLargeError(t *testing.T) {
	c := newCluster(t)
	failure := api.Errorf(api.CodeConflict, "%s", strings.Repeat("x", 1<<20))
	worker := start(t, c.node(t, api.RoleWorker), func(m *Mux) {
		Serve(m, pingCall(api.CallClock.Path), func(context.Context, *ping) (*ping, error) { return nil, failure })
		ServeStream(m, pingStream(api.CallTaskLogs.Path), func(context.Context, *ping, func(*ping) error) error { return failure })
	})
	ap := netip.MustParseAddrPort(worker.addr)
	client := NewPool(c.node(t, api.RoleManager)).Node(&api.Node{ID: worker.id(), Addr: ap.Addr(), APIPort: ap.Port()})
	_, unary := call(t, client, api.CallClock.Path)
	stream := Follow(deadline(t), client, pingStream(api.CallTaskLogs.Path), &ping{}, func(*ping) error { return nil })
	for _, err := range []error{unary, stream} {
		if api.CodeOf(err) != api.CodeConflict || len(err.Error()) > 20<<10 {
			t.Errorf("an error with the code %s has %d bytes", api.CodeOf(err), len(err.Error()))
		}
	}
}
