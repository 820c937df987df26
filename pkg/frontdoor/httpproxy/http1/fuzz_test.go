package http1

import (
	"bufio"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// scriptedServer answers its first request with any bytes, and later requests properly. It closes a connection that
// has been silent for a second.
type scriptedServer struct {
	first       []byte
	piece       int // bytes in one write
	connections atomic.Int32
}

func (s *scriptedServer) dial(context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	go s.serve(server, s.connections.Add(1) == 1)
	return client, nil
}

func (s *scriptedServer) serve(conn net.Conn, scripted bool) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; scripted = false {
		conn.SetReadDeadline(time.Now().Add(time.Second))
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		io.Copy(io.Discard, r.Body)
		response := []byte("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nnext")
		if scripted {
			response = s.first
		}
		for piece := range slices.Chunk(response, s.piece) {
			conn.Write(piece)
		}
	}
}

// outcome is what a caller sees of a response.
type outcome struct {
	Informational   []int
	Status          int
	Header, Trailer http.Header
	Length          int64
	Body            string
	Failed          bool
}

func outcomeOf(client http.RoundTripper, method string) (o outcome) {
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader("form")
	}
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{Got1xxResponse: func(status int, _ textproto.MIMEHeader) error {
		o.Informational = append(o.Informational, status)
		return nil
	}})
	r, _ := http.NewRequestWithContext(ctx, method, "http://task/", body)
	response, err := client.RoundTrip(r)
	if err == nil {
		defer response.Body.Close()
		var content []byte
		content, err = io.ReadAll(response.Body)
		o.Status, o.Header, o.Trailer, o.Length, o.Body = response.StatusCode, response.Header, response.Trailer, response.ContentLength, string(content)
	}
	o.Failed = err != nil
	return o
}

// FuzzResponse lets a task send any bytes. The caller must see what http.Transport would show it. The next request
// must get its own response, and no goroutine may remain.
func FuzzResponse(f *testing.F) {
	const ok, chunked = "HTTP/1.1 200 OK\r\n", "Transfer-Encoding: chunked\r\n"
	for i, response := range []string{
		ok + "Content-Length: 2\r\n\r\nhi",
		ok + "Content-Length: 9\r\n\r\nshort",
		ok + "Content-Length: 2\r\n\r\nhi" + ok + "Content-Length: 5\r\n\r\nstray",
		ok + "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi!",
		ok + "Content-Length: 5000\r\nConnection: close\r\n\r\n" + strings.Repeat("x", 5000),
		ok + chunked + "Trailer: Sum\r\n\r\n2;a=b\r\nhi\r\n0\r\nSum: 1\r\n\r\n",
		ok + chunked + "Content-Length: 1\r\n\r\n2\r\nhi\r\nzz\r\n",
		"HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nX: a\r\n b\r\n\r\nuntil the end",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n",
		"HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\nhi",
		"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nframes",
		"HTTP/1.1 101 Switching Protocols\r\n\r\n",
		"HTTP/1.1 042 Odd\r\n\r\n", "SSH-2.0-OpenSSH\r\n", "",
	} {
		f.Add([]byte(response), uint8(0), uint16(8000))
		f.Add([]byte(response), uint8(1+i%2), uint16(i%3))
	}
	usual := log.Writer()
	log.SetOutput(io.Discard) // http.Transport logs stray bytes
	f.Cleanup(func() { log.SetOutput(usual) })
	f.Fuzz(func(t *testing.T, response []byte, methodNumber uint8, piece uint16) {
		method := []string{http.MethodGet, http.MethodHead, http.MethodPost}[methodNumber%3]
		synctest.Test(t, func(t *testing.T) {
			run := func(client roundTripper) (first, next outcome) {
				first = outcomeOf(client, method)
				synctest.Wait()
				next = outcomeOf(client, http.MethodPost) // which is never repeated
				time.Sleep(time.Hour)
				return first, next
			}
			theirs, ours := &scriptedServer{first: response, piece: int(piece) + 1}, &scriptedServer{first: response, piece: int(piece) + 1}
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return theirs.dial(ctx) }
			want, _ := run(&http.Transport{DialContext: dial, DisableCompression: true})
			got, next := run(&Client{Dial: ours.dial, IdleTimeout: time.Minute})
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-net/http +ours:\n%s", diff)
			}
			if next.Failed || next.Body != "next" {
				t.Errorf("the next request got %+v", next)
			}
			if ours.connections.Load() < theirs.connections.Load() {
				t.Error("the connection was used again, although net/http closes it")
			}
		})
	})
}
