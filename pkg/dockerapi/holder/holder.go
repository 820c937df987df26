// Package holder keeps a listening Unix socket open while the daemon is away. A container that mounts a socket
// holds its inode, and no later listener can have the same inode.
//
// The holder is a process of its own. It has the listener, but accepts no clients: they wait in the backlog. A new
// daemon receives the listener through the holder's own socket, starts a holder of its own version, and dismisses the
// old one when the new one is ready. A holder also ends when the socket's file is removed. The same process is the
// tasks' name server: see package nameserver.
package holder

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/base/detached"
)

const (
	// A holder inherits these descriptors.
	listenerFD, controlFD = 3, 4

	checkInterval = time.Second      // of the check that the socket's file still exists
	patience      = 10 * time.Second // with the other process
	startPatience = 30 * time.Second // with a holder that is not ready yet
)

func controlPath(path string) string { return path + ".holder" }

// ErrDismissed is the result of Run if a daemon has told the holder to end.
var ErrDismissed = errors.New("the holder is dismissed")

// Run is the holder's program. It tells the daemon that the holder is ready, by a line on standard output.
// It returns when the holder is dismissed, the socket at path is removed, or ctx ends.
func Run(ctx context.Context, path string) error {
	file, err := os.Stat(path)
	if err != nil {
		return err
	}
	inherited := os.NewFile(controlFD, controlPath(path))
	defer inherited.Close()
	l, err := net.FileListener(inherited)
	if err != nil {
		return fmt.Errorf("take the holder's socket: %w", err)
	}
	defer l.Close()
	control := l.(*net.UnixListener)
	fmt.Fprintln(os.Stdout)
	for ctx.Err() == nil {
		_ = control.SetDeadline(time.Now().Add(checkInterval))
		conn, err := control.AcceptUnix()
		if !isAt(path, file) {
			break
		}
		if err == nil && lend(conn) {
			return ErrDismissed // the connection ends with this process, which the daemon waits for
		}
		if err == nil {
			conn.Close()
		} else if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	return nil
}

// lend sends both listeners to a daemon, and reports whether the daemon then dismisses this holder.
func lend(daemon *net.UnixConn) (dismissed bool) {
	_ = daemon.SetDeadline(time.Now().Add(time.Minute))
	if err := detached.Send(daemon, []byte{0}, listenerFD, controlFD); err != nil {
		return false
	}
	_, err := daemon.Read([]byte{0})
	return err == nil
}

func isAt(path string, file os.FileInfo) bool {
	now, err := os.Stat(path)
	return err == nil && os.SameFile(now, file)
}
