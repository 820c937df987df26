package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

// A request to a lost node ends soon after the plan has no use for its tasks, whether the node got it or not.
func TestLostNode(t *testing.T) {
	need.Root(t)
	need.Program(t, "ip")
	for _, received := range []bool{true, false} {
		t.Run(fmt.Sprintf("received=%v", received), func(t *testing.T) {
			t.Parallel()
			ended := make(chan error)
			go func() {
				runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
				err := unix.Unshare(unix.CLONE_NEWNET)
				if err == nil {
					err = loseNode(received)
				}
				ended <- err
			}()
			if err := <-ended; !errors.Is(err, unix.ETIMEDOUT) && !errors.Is(err, unix.EHOSTUNREACH) {
				t.Errorf("the connection ended with %v", err)
			}
		})
	}
}

// loseNode returns how a connection ends after its network has failed.
func loseNode(received bool) error {
	link := func(state string) error { return exec.Command("ip", "link", "set", "lo", state).Run() }
	if err := link("up"); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	lost := newTarget("lost", listener.Addr().(*net.TCPAddr).AddrPort(), false, poolKey{})
	lost.silence = time.Second
	conn, err := lost.dial(context.Background(), "", "")
	if err != nil {
		return err
	}
	defer conn.Close()
	if !received {
		err = link("down")
	}
	_, failed := conn.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	if received {
		err = link("down")
	}
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	lost.leave()
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	_, err = conn.Read(make([]byte, 1))
	return err
}
