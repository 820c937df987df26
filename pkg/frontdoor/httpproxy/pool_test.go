package httpproxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// unusedAddr returns an address at which nobody listens. Its port is taken at another address, so that no other
// listener gets it by chance.
func unusedAddr(t *testing.T) net.Addr {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: listener.Addr().(*net.TCPAddr).Port}
}

// deadTask refuses connections.
func deadTask(t *testing.T, id api.TaskID) api.DoorBackend { return taskAt(id, unusedAddr(t)) }

// TestRefused finds the only task that listens, also for a POST.
func TestRefused(t *testing.T) {
	f := start(t, deadTask(t, "t1"), task(t, "t2", echo), deadTask(t, "t3"))
	client := f.client()
	for range 20 {
		resp, err := client.Post("https://example.com/", "", strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		if body := bodyOf(t, resp); body != "POST example.com/ x" {
			t.Fatalf("%s %s", resp.Status, body)
		}
	}
}

// TestCrash has tasks that end the connection when they get a request. Such a request may be what made them
// crash. So only safe ones get another task, and only one.
func TestCrash(t *testing.T) {
	var crashes atomic.Int64
	crash := func(http.ResponseWriter, *http.Request) {
		crashes.Add(1)
		panic(http.ErrAbortHandler)
	}
	f := start(t, task(t, "t1", crash), task(t, "t2", crash), task(t, "t3", crash))
	for method, want := range map[string]int64{http.MethodGet: 2, http.MethodPost: 1, http.MethodDelete: 1} {
		crashes.Store(0)
		r, _ := http.NewRequest(method, "https://example.com/", nil)
		resp, err := f.client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusBadGateway || crashes.Load() != want {
			t.Errorf("%s: %s after %d tasks, want %d", method, resp.Status, crashes.Load(), want)
		}
	}
}

func TestNoTask(t *testing.T) {
	f := start(t)
	f.limits.hold = time.Millisecond
	for name, tasks := range map[string][]api.DoorBackend{"none": nil, "draining": {{Task: "t1", Draining: true}}, "dead": {deadTask(t, "t2")}} {
		f.apply(planFor(tasks...))
		r, _ := http.NewRequest(http.MethodGet, "https://example.com/", nil)
		r.Header.Set("Accept", "text/html")
		resp, err := f.client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if body := bodyOf(t, resp); resp.StatusCode != 503 || resp.Header.Get("Retry-After") == "" || !strings.Contains(body, "<h1>Service Unavailable</h1>") {
			t.Errorf("%s: %s %v %s", name, resp.Status, resp.Header, body)
		}
	}
}

// TestGap sends a request when the last task has gone, and nothing says yet that the next one comes.
func TestGap(t *testing.T) {
	for after, want := range map[time.Duration]error{gap - time.Millisecond: nil, gap + time.Millisecond: errNoTask} {
		synctest.Test(t, func(t *testing.T) {
			p := newPool(poolKey{})
			time.AfterFunc(after, func() { p.update(api.DoorService{Backends: []api.DoorBackend{{Task: "t1"}}}) })
			if err := p.acquire(t.Context(), new(call), defaultLimits.hold); !errors.Is(err, want) {
				t.Errorf("with a task after %v: %v, want %v", after, err, want)
			}
		})
	}
}

// TestHold sends requests during an update that stops the old task first.
func TestHold(t *testing.T) {
	f := start(t)
	updating := func(tasks ...api.DoorBackend) *api.DoorPlan {
		plan := planFor(tasks...)
		plan.Services[0].Updating = true
		return plan
	}
	addr := unusedAddr(t)
	for name, begin := range map[string]func(){
		"new task": func() { f.apply(updating(task(t, "t1", echo))) },
		"task that listens later": func() {
			f.apply(updating(taskAt("t2", addr)))
			later, err := net.Listen("tcp", addr.String())
			if err != nil {
				t.Fatal(err)
			}
			server := &httptest.Server{Listener: later, Config: &http.Server{Handler: http.HandlerFunc(echo)}}
			server.Start()
			t.Cleanup(server.Close)
		},
	} {
		f.apply(updating())
		answer := make(chan string)
		go func() {
			resp, err := f.client().Post("https://example.com/", "", strings.NewReader("x"))
			if err != nil {
				answer <- err.Error()
				return
			}
			answer <- bodyOf(t, resp)
		}()
		waiting := f.pools[poolKey{service: "web", port: 80}]
		eventually(t, func() bool { return waiting.waiting.Load() == 1 })
		begin()
		if got := <-answer; got != "POST example.com/ x" {
			t.Errorf("%s: %s", name, got)
		}
	}

	f.limits.hold = time.Millisecond
	f.apply(updating())
	if status, _ := get(t, f.client(), "https://example.com/"); status != 503 {
		t.Errorf("after the limit: %d", status)
	}
}

func TestClientWaitOfAService(t *testing.T) {
	for wait, want := range map[api.ClientWait]time.Duration{0: 30 * time.Second, api.ClientWait(time.Minute): time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newPool(poolKey{}), time.Now()
			p.update(api.DoorService{Updating: true, ClientWait: wait})
			if err := p.acquire(t.Context(), new(call), defaultLimits.hold); !errors.Is(err, errNoTask) || time.Since(began) != want {
				t.Errorf("%v after %v, want a refusal after %v", err, time.Since(began), want)
			}
		})
	}
}

// The time for which a request has waited is not part of its task's response time.
func TestWaitIsNoEvidence(t *testing.T) {
	f := start(t)
	empty := planFor()
	empty.Services[0].Updating = true
	f.apply(empty)
	var client sync.WaitGroup
	began := time.Now()
	client.Go(func() { get(t, f.client(), "https://example.com/") })
	eventually(t, func() bool { return f.pools[poolKey{service: "web", port: 80}].waiting.Load() == 1 })
	const wait = 600 * time.Millisecond
	time.Sleep(wait)
	f.apply(planFor(task(t, "next", echo)))
	client.Wait()
	var responses []api.TaskResponses
	eventually(t, func() bool {
		responses = f.responses.take()
		return len(responses) > 0
	})
	if rest := time.Since(began) - wait; responses[0].Slower(rest) > 0 {
		t.Errorf("the task's response counts as slower than the %v that its request took beside the wait", rest)
	}
	if i := slices.IndexFunc(f.Stats().Services, func(s api.DoorServiceUse) bool { return s.Waits == 1 }); i < 0 {
		t.Errorf("the wait is not counted: %+v", f.Stats())
	}
}

func TestPick(t *testing.T) { synctest.Test(t, testPick) }

func testPick(t *testing.T) {
	local, busy, idle, refusing := &target{task: "local", here: true}, &target{task: "busy"}, &target{task: "idle"}, &target{task: "refusing"}
	busy.open.Store(1)
	refusing.refused.Store(time.Now().UnixNano())
	for _, test := range []struct {
		ready, refused []*target
		sticky, want   api.TaskID
	}{
		{ready: nil, want: ""},
		{ready: []*target{busy}, want: "busy"},
		{ready: []*target{busy, idle}, want: "idle"},
		{ready: []*target{idle, busy}, sticky: "busy", want: "busy"},
		{ready: []*target{idle, busy}, sticky: "gone", want: "idle"},
		{ready: []*target{idle, local}, want: "local"},
		{ready: []*target{refusing, busy}, want: "busy"},
		{ready: []*target{busy, idle}, refused: []*target{idle}, want: "busy"},
		{ready: []*target{busy}, refused: []*target{busy}, want: ""},
	} {
		for range 10 {
			got := api.TaskID("")
			if t := (&members{ready: test.ready}).pick(test.sticky, test.refused); t != nil {
				got = t.task
			}
			if got != test.want {
				t.Errorf("%+v: got %q", test, got)
				break
			}
		}
	}
}

// A task on the same node is preferred only while it is not busier than others.
func TestPickBalances(t *testing.T) {
	m := &members{ready: []*target{{task: "local", here: true}, {task: "b"}, {task: "c"}, {task: "d"}}}
	for range 4000 {
		m.pick("", nil).open.Add(1)
	}
	for _, target := range m.ready {
		if open := target.open.Load(); open < 970 || open > 1030 {
			t.Errorf("%s has %d of 4000 open requests", target.task, open)
		}
	}
}

// TestDrain checks what holds when Apply returns: the task has only the connections of open requests.
func TestDrain(t *testing.T) {
	var mu sync.Mutex
	states, finish := map[net.Conn]http.ConnState{}, make(chan bool)
	old := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			w.(http.Flusher).Flush()
			<-finish
		}
		io.WriteString(w, "old")
	}))
	old.Config.ConnState = func(c net.Conn, s http.ConnState) {
		mu.Lock()
		defer mu.Unlock()
		if states[c] = s; s == http.StateClosed {
			delete(states, c)
		}
	}
	old.Start()
	defer old.Close()
	connections := func(n int) func() bool {
		return func() bool { mu.Lock(); defer mu.Unlock(); return len(states) == n }
	}
	before := taskAt("old", old.Listener.Addr())
	f := start(t, before)
	// Only the drain can close unused connections.
	f.pools[poolKey{service: "web", port: 80}].members.Load().ready[0].direct.IdleTimeout = time.Hour
	client := f.client()
	long, err := client.Get("https://example.com/long")
	if err != nil {
		t.Fatal(err)
	}
	get(t, client, "https://example.com/")
	eventually(t, connections(2))

	before.Draining = true
	f.apply(planFor(before, task(t, "new", named("new"))))
	eventually(t, connections(1))
	if _, body := get(t, client, "https://example.com/"); body != "new" {
		t.Errorf("the draining task got a request: %s", body)
	}
	finish <- true
	if body := bodyOf(t, long); body != "old" {
		t.Errorf("the open request: %q", body)
	}
	eventually(t, connections(0))
}

// TestIdle checks that unused connections end before a server with a timeout of 2 s would close them.
func TestIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		idle := newTarget("t1", netip.AddrPort{}, false, poolKey{})
		idle.direct.Dial = func(context.Context) (net.Conn, error) { return near, nil }
		go idle.roundTrip(httptest.NewRequest(http.MethodGet, "/", nil))
		if _, err := http.ReadRequest(bufio.NewReader(far)); err != nil {
			t.Fatal(err)
		}
		io.WriteString(far, "HTTP/1.1 204 No Content\r\n\r\n")
		used := time.Now()
		io.Copy(io.Discard, far)
		if kept := time.Since(used); kept != time.Second {
			t.Errorf("the connection was closed after %v", kept)
		}
	})
}

func eventually(t testing.TB, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("it did not happen within %v", patience)
		}
	}
}

// BenchmarkApply changes a task of a plan with 5,000 host names.
func BenchmarkApply(b *testing.B) {
	plan := func(changed int) *api.DoorPlan {
		p := &api.DoorPlan{}
		for i := range 5000 {
			name := fmt.Sprintf("site-%04d", i)
			p.Routes = append(p.Routes, api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: name + ".example.com", Port: 80, RequestHeaders: map[string]string{"X-A": "b"}}, Service: name})
			s := api.DoorService{Name: name}
			for task := range 3 {
				s.Backends = append(s.Backends, api.DoorBackend{Task: api.TaskID(fmt.Sprint(name, task)), Ports: map[uint16]uint16{80: 8080}})
			}
			if i == 2500 {
				s.Backends[0].Task = api.TaskID(fmt.Sprint("new-", changed))
			}
			p.Services = append(p.Services, s)
		}
		return p
	}
	plans := []*api.DoorPlan{plan(0), plan(1)}
	d := New(Config{})
	for i := 0; b.Loop(); i++ {
		if err := d.Apply(b.Context(), plans[i%2]); err != nil {
			b.Fatal(err)
		}
	}
}
