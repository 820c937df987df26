package httpproxy

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// connected returns both ends of a TCP connection.
func connected(t *testing.T) (near, far *net.TCPConn) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	near, far = must(net.Dial("tcp", listener.Addr().String())).(*net.TCPConn), must(listener.Accept()).(*net.TCPConn)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func TestSocketActsLikePackageNet(t *testing.T) {
	read := func(c net.Conn) (int, error) { return c.Read(make([]byte, 9)) }
	reset := func(far *net.TCPConn) { far.SetLinger(0); far.Close() }
	for name, script := range map[string]func(c net.Conn, far *net.TCPConn) (int, error){
		"read":             func(c net.Conn, far *net.TCPConn) (int, error) { io.WriteString(far, "abc"); return read(c) },
		"read nothing":     func(c net.Conn, _ *net.TCPConn) (int, error) { return c.Read(nil) },
		"read the end":     func(c net.Conn, far *net.TCPConn) (int, error) { far.Close(); return read(c) },
		"read a reset":     func(c net.Conn, far *net.TCPConn) (int, error) { reset(far); return read(c) },
		"read when closed": func(c net.Conn, _ *net.TCPConn) (int, error) { go c.Close(); return read(c) },
		"read too late": func(c net.Conn, _ *net.TCPConn) (int, error) {
			c.SetDeadline(time.Now().Add(time.Millisecond))
			return read(c)
		},
		"write after a reset": func(c net.Conn, far *net.TCPConn) (int, error) { reset(far); read(c); return c.Write([]byte("a")) },
		"write when closed":   func(c net.Conn, _ *net.TCPConn) (int, error) { c.Close(); return c.Write([]byte("a")) },
		"write more than the kernel takes at once": func(c net.Conn, far *net.TCPConn) (int, error) {
			sent, got := make([]byte, 16<<20), make(chan []byte)
			rand.Read(sent)
			go func() { got <- must(io.ReadAll(far)) }()
			n, err := c.Write(sent)
			if c.Close(); !bytes.Equal(sent, <-got) {
				t.Errorf("%T: other bytes arrived", c)
			}
			return n, err
		},
	} {
		play := func(wrap func(*net.TCPConn) net.Conn) string {
			near, far := connected(t)
			n, err := script(wrap(near), far)
			text := fmt.Sprintf("%d, %T: %v; closed: %t, late: %t", n, err, err, errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded))
			return strings.Replace(text, fmt.Sprint(near.LocalAddr(), "->", near.RemoteAddr()), "NEAR->FAR", 1)
		}
		want, got := play(func(c *net.TCPConn) net.Conn { return c }), play(func(c *net.TCPConn) net.Conn { return new(newSocket(c)) })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-net +ours):\n%s", name, diff)
		}
	}
}
