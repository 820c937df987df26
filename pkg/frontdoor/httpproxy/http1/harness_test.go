package http1

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const patience = 30 * time.Second

type roundTripper interface {
	http.RoundTripper
	CloseIdleConnections()
}

// timeouts are those of both clients. Zero means an hour.
type timeouts struct{ idle, proceed time.Duration }

// compare plays a script with http.Transport and with Client. Both must observe the same.
func compare(t *testing.T, limits timeouts, script func(*play)) {
	t.Helper()
	for _, limit := range []*time.Duration{&limits.idle, &limits.proceed} {
		if *limit == 0 {
			*limit = time.Hour
		}
	}
	run := func(client func(*play) roundTripper) []string {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		p := &play{t: t, listener: listener.(*net.TCPListener)}
		p.client = client(p)
		defer p.client.CloseIdleConnections()
		script(p)
		return p.notes
	}
	want := run(func(p *play) roundTripper {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dial(ctx) }
		return &http.Transport{DialContext: dial, DisableCompression: true, IdleConnTimeout: limits.idle, ExpectContinueTimeout: limits.proceed}
	})
	got := run(func(p *play) roundTripper {
		return &Client{Dial: p.dial, IdleTimeout: limits.idle, ContinueTimeout: limits.proceed}
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-net/http +ours:\n%s", diff)
	}
}

func dialer(addr string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", addr) }
}

// play is one run of a script, which acts as the caller and as the server.
type play struct {
	t        *testing.T
	listener *net.TCPListener
	client   roundTripper
	writing  sync.RWMutex // the client holds a read lock during each write

	mu    sync.Mutex
	notes []string
}

func (p *play) dial(ctx context.Context) (net.Conn, error) {
	conn, err := dialer(p.listener.Addr().String())(ctx)
	if err != nil {
		return nil, err
	}
	return watched{conn.(*net.TCPConn), &p.writing}, nil
}

type watched struct {
	*net.TCPConn
	writing *sync.RWMutex
}

func (w watched) Write(p []byte) (int, error) {
	w.writing.RLock()
	defer w.writing.RUnlock()
	return w.TCPConn.Write(p)
}

func (p *play) note(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// call is a request on its way.
type call struct {
	*play
	cancel context.CancelFunc
	done   chan struct{}
	result
}

func (p *play) start(method string, body io.Reader, changes ...func(*http.Request)) *call {
	ctx, cancel := context.WithCancel(p.t.Context())
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
		p.note("informed %d %v", status, h)
		return nil
	}})
	r, err := http.NewRequestWithContext(ctx, method, "http://"+p.listener.Addr().String()+"/a%2Fb?c=d;e", body)
	if err != nil {
		p.t.Fatal(err)
	}
	r.Host, r.GetBody = "example.com", nil // a proxy cannot read a body twice
	for _, change := range changes {
		change(r)
	}
	c := &call{play: p, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.response, c.err = p.client.RoundTrip(r)
	}()
	return c
}

func with(name, value string) func(*http.Request) {
	return func(r *http.Request) { r.Header[name] = append(r.Header[name], value) }
}

func length(n int64) func(*http.Request) { return func(r *http.Request) { r.ContentLength = n } }

// head waits for the response, and reports whether there is one.
func (c *call) head() bool {
	c.t.Helper()
	select {
	case <-c.done:
	case <-time.After(patience):
		c.t.Fatalf("%T: RoundTrip hangs after %q", c.client, c.notes)
	}
	if c.err != nil {
		c.note("failed")
		return false
	}
	r := c.response
	c.note("%s %s %v, length %d, %v, close %t", r.Proto, r.Status, r.Header, r.ContentLength, r.TransferEncoding, r.Close)
	return true
}

// rest reads the body to its end.
func (c *call) rest() {
	defer c.response.Body.Close()
	body, err := io.ReadAll(c.response.Body)
	c.note("body %.40q of %d bytes, %v, trailer %v", body, len(body), err, c.response.Trailer)
}

func (c *call) finish() {
	c.t.Helper()
	if c.head() {
		c.rest()
	}
}

// expect reads exactly these bytes.
func (p *play) expect(from io.Reader, want string) {
	p.t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		p.t.Fatalf("%T: read %q, %v, want %q", p.client, got, err, want)
	}
}

// peer is the server's end of a connection.
type peer struct {
	*play
	net.Conn
	in *bufio.Reader
}

func (p *play) accept() *peer {
	p.t.Helper()
	p.listener.SetDeadline(time.Now().Add(patience))
	conn, err := p.listener.Accept()
	if err != nil {
		p.t.Fatalf("%T: no new connection after %q: %v", p.client, p.notes, err)
	}
	p.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	return &peer{p, conn, bufio.NewReader(conn)}
}

// head reads the head of a request, and notes its bytes.
func (s *peer) head() *peer {
	s.t.Helper()
	var head strings.Builder
	for line := ""; line != "\r\n"; head.WriteString(line) {
		var err error
		if line, err = s.in.ReadString('\n'); err != nil {
			s.t.Fatalf("%T: no request after %q: %v", s.client, s.notes, err)
		}
	}
	if text := head.String(); !strings.Contains(text, "Content-Length") && !strings.Contains(text, "chunked") {
		// http.Transport drops a connection if its write returns 50 ms after the response, as on a busy machine.
		s.writing.Lock()
		defer s.writing.Unlock()
	}
	s.note("server got %.500q", head.String())
	return s
}

func (s *peer) say(text string) *peer {
	io.WriteString(s.Conn, text)
	return s
}

// closed waits until the client has closed the connection, and returns the number of unread bytes.
func (s *peer) closed() int64 {
	s.t.Helper()
	n, err := io.Copy(io.Discard, s.in)
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		s.t.Fatalf("%T: the connection stays open after %q", s.client, s.notes)
	}
	return n
}

const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// reused checks that the next request comes over this connection.
func (s *peer) reused() {
	s.t.Helper()
	c := s.start("GET", nil)
	s.head().say(ok)
	c.finish()
}

// replaced checks that the client closes this connection, and that a POST then succeeds on a new one.
func (s *peer) replaced() {
	s.t.Helper()
	s.closed()
	c := s.start("POST", nil)
	s.accept().head().say(ok)
	c.finish()
}

// warm returns a connection that is idle after a request.
func (p *play) warm() *peer {
	c := p.start("GET", nil)
	s := p.accept().head().say(ok)
	c.finish()
	return s
}
