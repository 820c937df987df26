package httpproxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"google.golang.org/grpc"
	grpctls "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

func TestVersions(t *testing.T) {
	f := start(t, task(t, "t1", echo))
	upload := strings.Repeat("upload", 1<<17)
	for version, client := range f.versions() {
		for range 2 {
			resp, err := client.Post("https://example.com/a", "text/plain", strings.NewReader(upload))
			if err != nil {
				t.Errorf("%s: %v", version, err)
				continue
			}
			if body := bodyOf(t, resp); resp.Proto != version || body != "POST example.com/a "+upload {
				t.Errorf("%s: %s %s with %d bytes", version, resp.Proto, resp.Status, len(body))
			}
			if got := resp.Header.Get("Alt-Svc"); (got == `h3=":443"; ma=86400`) != (version != "HTTP/3.0") {
				t.Errorf("%s: Alt-Svc is %q", version, got)
			}
		}
	}
}

func (f *front) http3(config *quic.Config) *http3.Transport {
	h3 := &http3.Transport{QUICConfig: config, TLSClientConfig: &tls.Config{RootCAs: f.roots}, Dial: func(ctx context.Context, _ string, tls *tls.Config, cfg *quic.Config) (*quic.Conn, error) {
		return quic.DialAddr(ctx, f.cfg.QUIC.LocalAddr().String(), tls, cfg)
	}}
	f.t.Cleanup(func() { h3.Close() })
	return h3
}

// TestSlowAnswerHTTP3 waits longer than the connection may be silent. The front door sends a packet after
// half of that time.
func TestSlowAnswerHTTP3(t *testing.T) {
	need.Quiet(t)
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(9 * time.Second)
		echo(w, r)
	}))
	client := &http.Client{Transport: f.http3(&quic.Config{MaxIdleTimeout: 8 * time.Second})}
	if status, body := get(t, client, "https://example.com/"); status != 200 {
		t.Errorf("%d %s", status, body)
	}
}

func TestWebSocket(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer conn.CloseNow()
		for {
			kind, message, err := conn.Read(r.Context())
			if err != nil {
				return
			}
			_ = conn.Write(r.Context(), kind, append([]byte("echo "), message...))
		}
	}))
	conn, _, err := websocket.Dial(t.Context(), "wss://example.com/chat", &websocket.DialOptions{HTTPClient: f.client()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	say := func(text string) {
		t.Helper()
		if err := conn.Write(t.Context(), websocket.MessageText, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if _, got, err := conn.Read(t.Context()); err != nil || string(got) != "echo "+text {
			t.Fatalf("got %q, %v", got, err)
		}
	}
	say("a")
	f.apply(planFor()) // the task drains
	say("b")
	f.stop() // the front door drains
	say("c")
	if err := conn.Close(websocket.StatusNormalClosure, ""); err != nil {
		t.Error(err)
	}
	f.wait()
}

// TestStreams reads events of tasks before the answer has ended.
func TestStreams(t *testing.T) {
	for name, header := range map[string]http.Header{
		"events": {"Content-Type": {"text/event-stream"}}, "unknown length": {}, "known length": {"Content-Length": {"8"}},
	} {
		next := make(chan bool)
		f := start(t, task(t, "t1", func(w http.ResponseWriter, _ *http.Request) {
			for k, v := range header {
				w.Header()[k] = v
			}
			for _, event := range []string{"one\n", "two\n"} {
				io.WriteString(w, event)
				w.(http.Flusher).Flush()
				<-next
			}
		}))
		resp, err := f.client().Get("https://example.com/")
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewReader(resp.Body)
		for _, want := range []string{"one\n", "two\n"} {
			if line, err := lines.ReadString('\n'); err != nil || line != want {
				t.Errorf("%s: %q, %v", name, line, err)
			}
			next <- true
		}
		resp.Body.Close()
	}
}

func TestGRPC(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, checks := grpc.NewServer(), health.NewServer()
	grpc_health_v1.RegisterHealthServer(server, checks)
	go server.Serve(listener)
	defer server.Stop()
	f := start(t)
	plan := planFor(taskAt("t1", listener.Addr()))
	plan.Routes[0].Protocol = api.ProtocolH2C
	f.apply(plan)

	conn, err := grpc.NewClient("passthrough:///example.com:443", grpc.WithTransportCredentials(grpctls.NewTLS(&tls.Config{RootCAs: f.roots})),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return f.dial(ctx, "", addr) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := grpc_health_v1.NewHealthClient(conn)
	if _, err := client.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: "x"}); status.Convert(err).Message() != "unknown service" {
		t.Errorf("error in trailers: %v", err)
	}
	stream, err := client.Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []grpc_health_v1.HealthCheckResponse_ServingStatus{1, 2, 1} {
		if got, err := stream.Recv(); err != nil || got.Status != want {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
		checks.SetServingStatus("", 3-want)
	}
}

func TestProtocolsOfTasks(t *testing.T) {
	secure := httptest.NewTLSServer(http.HandlerFunc(echo))
	defer secure.Close()
	f := start(t)
	plan := planFor(taskAt("t1", secure.Listener.Addr()))
	plan.Routes[0].Protocol = api.ProtocolHTTPS
	f.apply(plan)
	if status, body := get(t, f.client(), "https://example.com/a"); status != 200 || body != "GET example.com/a " {
		t.Errorf("HTTPS: %d %s", status, body)
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			header := make([]byte, 28)
			io.ReadFull(conn, header)
			request, _ := http.ReadRequest(bufio.NewReader(conn))
			text := fmt.Sprintf("%q %s", header[:20], request.URL)
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
			conn.Close()
		}
	}()
	plan = planFor(taskAt("t1", listener.Addr()))
	plan.Routes[0].ProxyProtocol = true
	f.apply(plan)
	for range 2 {
		want := `"\r\n\r\n\x00\r\nQUIT\n!\x11\x00\f\x7f\x00\x00\x01" /a`
		if status, body := get(t, f.client(), "https://example.com/a"); status != 200 || body != want {
			t.Errorf("PROXY protocol: %d %s", status, body)
		}
	}
}

func TestTrailersAndInformation(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("Trailer", "Sum")
		io.WriteString(w, "x")
		w.Header().Set("Sum", "1")
		w.Header().Set(http.TrailerPrefix+"Late", "2")
	}))
	hints := ""
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
		hints = fmt.Sprint(code, h.Get("Link"))
		return nil
	}})
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://example.com/", nil)
	resp, err := f.client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if body := bodyOf(t, resp); body != "x" || resp.Trailer.Get("Sum") != "1" || resp.Trailer.Get("Late") != "2" || hints != "103</style.css>; rel=preload" {
		t.Errorf("%q %v %s", body, resp.Trailer, hints)
	}
}

// TestSmuggling expects the end of the connection also after an informational answer, which clears headers.
func TestSmuggling(t *testing.T) {
	f := start(t)
	plan := planFor(task(t, "t1", echo))
	plan.Routes[0].Plain = true
	f.apply(plan)
	conn, err := f.dial(t.Context(), "tcp", "example.com:80")
	if err != nil {
		t.Fatal(err)
	}
	got := speak(t, conn, "POST / HTTP/1.1\r\nHost: example.com\r\nExpect: 100-continue\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n"+
		"1\r\na\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: example.com\r\n\r\n")
	if !slices.Equal(got, []int{100, 200}) {
		t.Errorf("answers %d", got)
	}
}

// TestEarlyAnswer gets an answer while the task has not read the whole body.
func TestEarlyAnswer(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		first := make([]byte, 5)
		io.ReadFull(r.Body, first)
		w.Write(first)
		w.(http.Flusher).Flush()
		rest, _ := io.ReadAll(r.Body)
		w.Write(rest)
	}))
	for _, http2 := range []bool{false, true} {
		client := f.client()
		client.Transport.(*http.Transport).ForceAttemptHTTP2 = http2
		body, upload := io.Pipe()
		go io.WriteString(upload, "hello")
		resp, err := client.Post("https://example.com/", "", body)
		if err != nil {
			t.Fatal(err)
		}
		first := make([]byte, 5)
		if _, err := io.ReadFull(resp.Body, first); err != nil || string(first) != "hello" {
			t.Errorf("%s: %q, %v", resp.Proto, first, err)
		}
		rest := bytes.Repeat([]byte("x"), 1<<20)
		go func() { upload.Write(rest); upload.Close() }()
		if got := bodyOf(t, resp); got != string(rest) {
			t.Errorf("%s: %d bytes of the rest", resp.Proto, len(got))
		}
	}
}
