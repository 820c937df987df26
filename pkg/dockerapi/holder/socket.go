package holder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/detached"
)

// Socket is the daemon's side of a socket that a holder keeps open.
type Socket struct {
	path              string
	file              fs.FileInfo
	listener, control *os.File
	previous          net.Conn // to the holder of an earlier daemon; nil: none is left
}

// Open takes the socket at path from its holder. Without a holder it creates a socket that only root may use.
func Open(path string) (s *Socket, err error) {
	if s, err = borrow(path); err != nil {
		s = &Socket{path: path}
		if s.listener, err = listen(path); err == nil {
			s.control, err = listen(controlPath(path))
		}
	}
	if err == nil {
		s.file, err = os.Stat(path)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return s, nil
}

// Remove ends the holder of the socket at path, and removes the files of both.
func Remove(path string) error {
	if s, err := borrow(path); err == nil {
		s.dismissPrevious()
		_, _ = s.previous.Read([]byte{0}) // waits for the holder's end
		s.Close()
	}
	return errors.Join(unlink(path), unlink(controlPath(path)))
}

// Listener returns a new listener of the socket. Closing it leaves the socket open.
func (s *Socket) Listener() (net.Listener, error) { return net.FileListener(s.listener) }

// Exists reports whether the socket's file has been neither removed nor replaced.
func (s *Socket) Exists() bool { return isAt(s.path, s.file) }

// Hold starts a holder, in the place of an earlier daemon's. command calls Run with its last argument, which is
// added here. Hold returns when the holder or ctx has ended. The holder outlives ctx.
func (s *Socket) Hold(ctx context.Context, command []string) error {
	cmd := detached.Command(command[0], command[1:]...)
	cmd.Args = append(cmd.Args, s.path)
	cmd.ExtraFiles = []*os.File{s.listener, s.control}
	starting, cancel := context.WithTimeout(context.WithoutCancel(ctx), startPatience)
	defer cancel()
	if err := detached.Start(starting, cmd); err != nil {
		return fmt.Errorf("start the holder of %s: %w", s.path, err)
	}
	if s.previous != nil { // it may still finish its work
		s.dismissPrevious()
		s.previous.Close()
		s.previous = nil
	}
	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	select {
	case <-ctx.Done():
		return nil
	case <-ended:
		return fmt.Errorf("the holder of %s has ended: %v", s.path, cmd.ProcessState)
	}
}

// Close closes this process's descriptors.
func (s *Socket) Close() {
	if s.previous != nil {
		s.previous.Close()
	}
	s.listener.Close()
	s.control.Close()
}

// dismissPrevious tells the holder of an earlier daemon to end.
func (s *Socket) dismissPrevious() {
	_ = s.previous.SetDeadline(time.Now().Add(patience))
	_, _ = s.previous.Write([]byte{0})
}

// borrow receives both listeners from a holder.
func borrow(path string) (*Socket, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: controlPath(path), Net: "unix"})
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, files, err := detached.Receive(conn, []byte{0}, path, controlPath(path))
	if err == nil && files == nil {
		err = errors.New("the holder has sent no listeners")
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &Socket{path: path, listener: files[0], control: files[1], previous: conn}, nil
}

// listen creates a socket that only its owner may use, from the first moment on. Package net cannot do that. Its
// files also become blocking in all processes when a child inherits them.
func listen(path string) (*os.File, error) {
	if err := unlink(path); err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err == nil {
		err = os.Chmod(path, 0o600)
	}
	if err == nil {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

func unlink(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
