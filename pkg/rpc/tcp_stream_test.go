package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// listen returns the address of a server on loopback, which handles each connection with serve.
func listen(t *testing.T, serve func(*net.TCPConn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serve(conn.(*net.TCPConn))
		}
	}()
	return l.Addr().String()
}

func tcpTo(t *testing.T, addr string) *net.TCPConn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn)
}

// Many connections pass through streams at a time. Each direction ends by itself, and a broken connection
// does not look like a complete one.
func TestCarry(t *testing.T) {
	c := newCluster(t)
	behind := listen(t, func(conn *net.TCPConn) { // answers when the request is complete
		defer conn.Close()
		request, err := io.ReadAll(conn)
		if err != nil || bytes.Contains(request, []byte("break")) {
			_ = conn.SetLinger(0)
			return
		}
		_, _ = conn.Write(bytes.ToUpper(request))
	})
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		ServeDuplex(m, pingDuplex(procDuplex), func(ctx context.Context, _ *ping, d *Duplex) error {
			conn, err := net.Dial("tcp", behind)
			if err != nil {
				return err
			}
			return Carry(ctx, conn.(*net.TCPConn), d)
		})
	})
	client := NewPool(c.node(t, api.RoleManager)).Manager(n.addr)
	front := listen(t, func(conn *net.TCPConn) {
		d, err := Open(deadline(t), client, pingDuplex(procDuplex), &ping{})
		if err != nil {
			t.Error(err)
			return
		}
		defer d.Close()
		if Carry(deadline(t), conn, d) == nil {
			_, _ = d.Receive()
		}
	})
	ask := func(conn *net.TCPConn, text string) (string, error) {
		if _, err := io.WriteString(conn, text); err != nil {
			return "", err
		}
		if err := conn.CloseWrite(); err != nil {
			return "", err
		}
		answer, err := io.ReadAll(conn)
		return string(answer), err
	}
	var all sync.WaitGroup
	for range 20 {
		conn := tcpTo(t, front)
		all.Go(func() {
			text := strings.Repeat("abc", 100_000)
			if got, err := ask(conn, text); err != nil || got != strings.ToUpper(text) {
				t.Errorf("got %d bytes, %v", len(got), err)
			}
		})
	}
	all.Wait()
	if got, err := ask(tcpTo(t, front), "break"); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a broken connection ends with %q, %v", got, err)
	}
}
