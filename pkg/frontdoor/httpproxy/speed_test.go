package httpproxy

import (
	"bufio"
	"io"
	"net"
	"testing"
)

// BenchmarkRequest is for profiles and allocation counts; tests/bench/door compares with other proxies.
// The client and the task allocate nothing.
func BenchmarkRequest(b *testing.B) {
	const (
		request  = "GET / HTTP/1.1\r\nHost: example.com\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n"
		response = "HTTP/1.1 200 OK\r\nServer: bench\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\n\r\n"
	)
	// skip reads up to the nth empty line.
	skip := func(from *bufio.Reader, n int) (err error) {
		for n > 0 && err == nil {
			var line []byte
			if line, err = from.ReadSlice('\n'); len(line) == 2 {
				n--
			}
		}
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			for in, out := bufio.NewReader(conn), []byte(response); skip(in, 1) == nil; {
				conn.Write(out)
			}
			conn.Close()
		}
	}()
	f := prepare(b, Config{AccessLog: io.Discard})
	plan := planFor(taskAt("t1", listener.Addr()))
	plan.Routes[0].Plain = true
	f.apply(plan)
	f.run()
	conn, err := f.dial(b.Context(), "", "example.com:80")
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	b.ReportAllocs()
	for in, out := bufio.NewReader(conn), []byte(request); b.Loop(); {
		conn.Write(out)
		if err := skip(in, 2); err != nil {
			b.Fatal(err)
		}
	}
}
