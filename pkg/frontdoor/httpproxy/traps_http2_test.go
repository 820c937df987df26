package httpproxy

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// askHTTP2 sends a request by HTTP/2 with these header fields, which clients would refuse to send. It returns the
// status, or the error that ended the stream.
func (f *front) askHTTP2(fields ...string) string {
	f.t.Helper()
	conn, err := tls.Dial("tcp", f.cfg.HTTPS.Addr().String(), &tls.Config{ServerName: "example.com", RootCAs: f.roots, NextProtos: []string{"h2"}})
	if err != nil {
		f.t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = io.WriteString(conn, http2.ClientPreface)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := 0; i < len(fields); i += 2 {
		_ = encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_ = framer.WriteSettings()
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return err.Error()
		}
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			return frame.PseudoValue("status")
		case *http2.RSTStreamFrame:
			return frame.ErrCode.String()
		case *http2.GoAwayFrame:
			return frame.ErrCode.String()
		}
	}
}

// HTTP/2 has no lines, so its fields may have what ends a line or word of HTTP/1.1.
func TestTrapsOfHTTP2(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	lines := make(chan string, 100)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			line, _ := bufio.NewReader(conn).ReadString('\n')
			lines <- line
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
			conn.Close()
		}
	}()
	f := start(t, taskAt("t1", listener.Addr()))
	for _, test := range []struct {
		method, path string
		more         []string
		want, line   string
	}{
		{"GET", "/a b?c", nil, "200", "GET /a%20b?c HTTP/1.1\r\n"},
		{"GET /admin HTTP/1.1 x", "/", nil, "400", ""},
		{"GET\t/admin", "/", nil, "400", ""},
		{"GET", "/?a HTTP/1.0", nil, "400", ""},
		{"GET", "/\r\nX: y", nil, "PROTOCOL_ERROR", ""},
		{"GET", "admin", nil, "PROTOCOL_ERROR", ""},
		{"GET", "/", []string{"x", "a\r\ny: b"}, "PROTOCOL_ERROR", ""},
		{"GET", "/", []string{"x: y", "z"}, "PROTOCOL_ERROR", ""},
		{"POST", "/", []string{"transfer-encoding", "chunked"}, "400", ""},
		{"GET", "/", []string{"connection", "x-real-ip"}, "400", ""},
	} {
		got := f.askHTTP2(append([]string{":method", test.method, ":scheme", "https", ":authority", "example.com", ":path", test.path}, test.more...)...)
		line := ""
		select {
		case line = <-lines:
		default:
		}
		if got != test.want || line != test.line {
			t.Errorf("%q %q %q: %s, and the task got %q; want %s, %q", test.method, test.path, test.more, got, line, test.want, test.line)
		}
	}
}

// A request may have a Host field besides :authority. Only the latter chose the route.
func TestHostOfHTTP2(t *testing.T) {
	hosts := make(chan string, 1)
	backend := task(t, "t1", func(_ http.ResponseWriter, r *http.Request) { hosts <- r.Host })
	f, plan := start(t), planFor(backend)
	plan.Routes[0].RequestHeaders = map[string]string{"X-Env": "live"}
	f.apply(plan)
	status := f.askHTTP2(":method", "GET", ":scheme", "https", ":authority", "example.com", ":path", "/", "host", "admin.example")
	if status != "200" {
		t.Fatal("status", status)
	}
	if got := <-hosts; got != "example.com" {
		t.Errorf("the task got the host %s", got)
	}
}
