package metrics

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// The number of connections is limited. Closing one makes room for another.
func TestConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := make(piped)
		serveOn(t, l, sources())
		var open []net.Conn
		for range maxConnections {
			open = append(open, l.dial(t))
		}
		more := l.dial(t)
		_ = more.SetReadDeadline(time.Now().Add(time.Second)) // idle connections are closed later than that
		if _, err := more.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("one too many: %v", err)
		}
		_ = open[0].Close()
		synctest.Wait()
		if status := l.get(t); status != http.StatusOK {
			t.Errorf("after one was closed: %d", status)
		}
	})
}

// stuck is a data plane that answers only after count is closed.
type stuck struct{ asked, count chan struct{} }

func (s stuck) Stats() (dataplane.Stats, error) {
	s.asked <- struct{}{}
	<-s.count
	return dataplane.Stats{}, nil
}

func TestScrapesAreBounded(t *testing.T) { synctest.Test(t, testScrapesAreBounded) }

func testScrapesAreBounded(t *testing.T) {
	src, s := sources(), stuck{make(chan struct{}, 2*maxScrapes), make(chan struct{})}
	src.Dataplane = s
	l := make(piped)
	serveOn(t, l, src)
	statuses := make(chan int, 2*maxScrapes)
	get := func() { statuses <- l.get(t) }
	for range maxScrapes {
		go get()
		<-s.asked
	}
	go get()
	select {
	case status := <-statuses:
		if status != http.StatusServiceUnavailable {
			t.Errorf("one too many: %d", status)
		}
	case <-s.asked:
		t.Error("one too many is answered")
	}
	close(s.count)
	for range maxScrapes {
		if status := <-statuses; status != http.StatusOK {
			t.Errorf("within the limit: %d", status)
		}
	}
}

// A scrape fails after a timeout if the data plane does not answer.
func TestScrapesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, s, l := sources(), stuck{make(chan struct{}, 1), make(chan struct{})}, make(piped)
		src.Dataplane = s
		serveOn(t, l, src)
		ours, theirs := net.Pipe()
		defer ours.Close()
		defer close(s.count)
		l <- theirs
		if _, err := io.WriteString(ours, "GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		_ = ours.SetReadDeadline(time.Now().Add(scrapeTime + time.Second))
		resp, err := http.ReadResponse(bufio.NewReader(ours), nil)
		if err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode != http.StatusServiceUnavailable {
			t.Error(resp.Status)
		}
	})
}

// piped is a listener for in-memory connections.
type piped chan net.Conn

func (p piped) Accept() (net.Conn, error) {
	conn, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	if _, hasAddr := conn.(fromClient); !hasAddr {
		conn = fromClient{conn, netip.IPv6Loopback()}
	}
	return conn, nil
}
func (p piped) Close() error   { close(p); return nil }
func (p piped) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

func (p piped) dial(t *testing.T) net.Conn {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { ours.Close() })
	p <- theirs
	return ours
}

// get asks for the metrics on a new connection, and returns the status.
func (p piped) get(t *testing.T) int {
	conn := p.dial(t)
	defer conn.Close()
	io.WriteString(conn, "GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Error(err)
		return 0
	}
	return resp.StatusCode
}

// Idle connections are closed, whether or not they sent a request.
func TestIdleConnectionsAreClosed(t *testing.T) {
	for name, request := range map[string]string{
		"silent": "", "half a request": "GET /metrics", "a body that does not come": "GET /metrics HTTP/1.1\r\nHost: n\r\nContent-Length: 9\r\n\r\n",
		"idle": "GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := make(piped)
				serveOn(t, l, sources())
				ours, theirs := net.Pipe()
				defer ours.Close()
				l <- theirs
				if _, err := io.WriteString(ours, request); err != nil {
					t.Fatal(err)
				}
				_ = ours.SetReadDeadline(time.Now().Add(2 * idleTime))
				if _, err := io.Copy(io.Discard, bufio.NewReader(ours)); err != nil {
					t.Errorf("the connection is open after %v: %v", 2*idleTime, err)
				}
			})
		})
	}
}
