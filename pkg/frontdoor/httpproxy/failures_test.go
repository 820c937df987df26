package httpproxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/orch-dev/orch/pkg/api"
)

// transcript collects what a front door logs.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *transcript) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *transcript) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *transcript) await(t *testing.T, want string) {
	t.Helper()
	for end := time.Now().Add(patience); !strings.Contains(l.String(), want); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the log lacks %q:\n%s", want, l)
		}
	}
}

// breaksOff crashes in the middle of an answer.
func breaksOff(status int, length string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/csv")
		if length != "" {
			w.Header().Set("Content-Length", length)
		}
		w.WriteHeader(status)
		io.WriteString(w, strings.Repeat("first,half\n", 500))
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}
}

func TestBrokenAnswerDoesNotLookComplete(t *testing.T) {
	login := httptest.NewServer(breaksOff(401, ""))
	defer login.Close()
	for name, tt := range map[string]struct {
		length string
		route  func(*api.DoorRoute)
	}{
		"unknown length": {"", func(*api.DoorRoute) {}},
		"compressed":     {"100000", func(r *api.DoorRoute) { r.Compress = true }},
		"login page":     {"", func(r *api.DoorRoute) { r.ForwardAuth = &api.ForwardAuth{URL: login.URL} }},
	} {
		f, plan := start(t), planFor(task(t, "t1", breaksOff(200, tt.length)))
		plan.Routes[0].Plain = true
		tt.route(&plan.Routes[0])
		f.apply(plan)
		for version, client := range f.versions() {
			resp, err := client.Get("https://example.com/export.csv")
			if err == nil {
				_, err = io.ReadAll(resp.Body)
				resp.Body.Close()
			}
			if err == nil {
				t.Errorf("%s, %s: the answer looks complete", name, version)
			}
		}
		conn, err := f.dial(t.Context(), "tcp", "example.com:80")
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "GET / HTTP/1.0\r\nHost: example.com\r\n\r\n")
		if _, err := io.ReadAll(conn); err == nil {
			t.Errorf("%s, HTTP/1.0: the answer looks complete", name)
		}
		conn.Close()
	}
}

// After an answer without "Connection: close", the connection must take the next request.
func TestConnectionAfterUnreadBody(t *testing.T) {
	hasty := task(t, "t1", func(w http.ResponseWriter, _ *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusForbidden)
	})
	for name, tt := range map[string]struct {
		plan func(*api.DoorPlan)
		late bool // the body is sent after the answer
	}{
		"answer of the task": {plan: func(*api.DoorPlan) {}},
		"password":           {plan: func(p *api.DoorPlan) { p.Routes[0].Auth = "people" }},
		"no route":           {plan: func(p *api.DoorPlan) { p.Routes[0].Path = "/api" }},
		"no task":            {plan: func(p *api.DoorPlan) { p.Services[0].Backends = nil }},
		"redirect":           {plan: func(p *api.DoorPlan) { p.Routes[0].Plain = false }},
		"early answer":       {plan: func(p *api.DoorPlan) { p.Services[0].Backends[0] = hasty }, late: true},
	} {
		t.Run(name, func(t *testing.T) {
			f, plan := prepare(t, Config{}), planFor(task(t, "t2", echo))
			f.limits.hold = time.Millisecond
			f.SetSecrets(&api.DoorSecrets{Update: true, Users: map[string][]byte{"people": []byte(htpasswdLines)}})
			plan.Routes[0].Plain = true
			tt.plan(plan)
			f.apply(plan)
			f.run()
			conn, err := f.dial(t.Context(), "tcp", "example.com:80")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(patience))
			in := bufio.NewReader(conn)
			for n := range 3 {
				io.WriteString(conn, "POST / HTTP/1.1\r\nHost: example.com\r\nContent-Length: 5\r\n\r\nhel")
				if !tt.late {
					io.WriteString(conn, "lo")
				}
				resp, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatalf("request %d: %v", n+1, err)
				}
				if resp.Close != tt.late {
					t.Fatalf("request %d: Connection: close is %v", n+1, resp.Close)
				} else if tt.late {
					return
				}
				bodyOf(t, resp)
			}
		})
	}
}

func TestCausesOfFailures(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	for want, tt := range map[string]struct {
		task     api.DoorBackend
		protocol api.HTTPProtocol
		status   int
	}{
		"closed the connection without an answer": {task(t, "t1", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), "", 502},
		"does not speak TLS":                      {task(t, "t1", echo), api.ProtocolHTTPS, 502},
		"speaks HTTP/2":                           {task(t, "t1", echo), api.ProtocolH2C, 502},
		"task t1 broke off its answer":            {task(t, "t1", breaksOff(200, "")), "", 200},
		"connection refused":                      {taskAt("t1", closed.Addr()), "", 503},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			log, access := &transcript{}, &transcript{}
			f, plan := prepare(t, Config{Log: slog.New(slog.NewTextHandler(log, nil)), AccessLog: access}), planFor(tt.task)
			plan.Routes[0].Protocol = tt.protocol
			f.apply(plan)
			f.run()
			if resp, err := f.client().Get("https://example.com/"); err == nil {
				io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
			log.await(t, want)
			access.await(t, want)
			if got := f.Stats().Failures; len(got) != 1 || got[0].Host != "example.com" || got[0].Status != tt.status || !strings.Contains(got[0].Cause, want) {
				t.Errorf("reported: %+v", got)
			}
			if got := f.failures.recent(time.Now().Add(api.DoorFailureAge + time.Second)); got != nil {
				t.Errorf("reported later: %+v", got)
			}
		})
	}
}

func TestPanicIsLoggedAndAnswered(t *testing.T) {
	log := &transcript{}
	d := New(Config{Log: slog.New(slog.NewTextHandler(log, nil))})
	w := httptest.NewRecorder()
	d.observe(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") })).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	if w.Code != 500 || !strings.Contains(log.String(), "a bug") || !strings.Contains(log.String(), "failures_test.go") {
		t.Errorf("status %d, log: %s", w.Code, log)
	}
}

func TestWebSocketOnH2CRoute(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/chat" {
			io.WriteString(w, r.Proto)
		} else if conn, err := websocket.Accept(w, r, nil); err == nil {
			conn.Write(r.Context(), websocket.MessageText, []byte("hello"))
			conn.CloseNow()
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	f, plan := start(t), planFor(taskAt("t1", server.Listener.Addr()))
	plan.Routes[0].Protocol = api.ProtocolH2C
	f.apply(plan)
	conn, _, err := websocket.Dial(t.Context(), "wss://example.com/chat", &websocket.DialOptions{HTTPClient: f.client()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	if _, got, err := conn.Read(t.Context()); string(got) != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, got := get(t, f.client(), "https://example.com/"); got != "HTTP/2.0" {
		t.Errorf("other requests arrive by %s", got)
	}
}

func TestServerNameTowardsTasks(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.TLS.ServerName) }))
	server.TLS = &tls.Config{}
	server.StartTLS()
	defer server.Close()
	f, plan := start(t), planFor(taskAt("t1", server.Listener.Addr()))
	plan.Routes[0].Protocol = api.ProtocolHTTPS
	plan.Routes = append(plan.Routes, plan.Routes[0], plan.Routes[0])
	plan.Routes[1].Host = "*.example.com"
	plan.Routes[2].Host, plan.Routes[2].RequestHeaders = "other.example", map[string]string{"Host": "inner.test:8443"}
	f.apply(plan)
	for host, want := range map[string]string{"example.com:443": "example.com", "a.example.com": "a.example.com", "b.example.com": "b.example.com", "other.example": "inner.test"} {
		if _, got := get(t, f.client(), "https://"+host); got != want {
			t.Errorf("%s: the task got the server name %q", host, got)
		}
	}
}
