package httpproxy

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// socket is a TCP connection that reads and writes with raw system calls. It has all methods of a TCP
// connection, because net/http uses more than those of net.Conn.
//
// The calls never block, so Go's scheduler need not know of them. It would wake its monitor thread for them,
// and give the processor to another thread during each longer write.
type socket struct {
	*net.TCPConn
	raw syscall.RawConn // waits until the socket is ready, with the connection's deadlines
}

func newSocket(conn *net.TCPConn) socket {
	raw, _ := conn.SyscallConn() // fails only for a nil connection
	return socket{conn, raw}
}

func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	n, err := s.transfer(unix.SYS_READ, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, s.describe("read", err)
}

func (s *socket) Write(p []byte) (written int, err error) {
	for n := 0; written < len(p) && err == nil; written += n {
		n, err = s.transfer(unix.SYS_WRITE, p[written:])
	}
	return written, s.describe("write", err)
}

// transfer waits until it can read or write a part of p.
func (s *socket) transfer(number uintptr, p []byte) (n int, err error) {
	c := systemCalls.Get().(*systemCall)
	c.number, c.buffer = number, p
	if number == unix.SYS_READ {
		err = s.raw.Read(c.attempt)
	} else {
		err = s.raw.Write(c.attempt)
	}
	switch {
	case err != nil:
		err = errors.Unwrap(err) // describe names the operation
	case c.errno != 0:
		err = c.errno
	default:
		n = int(c.result)
	}
	c.buffer = nil
	systemCalls.Put(c)
	return n, err
}

// describe returns the error that package net has for a failure. net/http depends on its form.
func (s *socket) describe(op string, err error) error {
	if err == nil {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: err}
}

// unread returns the number of bytes that have arrived and wait in the kernel.
func (s *socket) unread() (n int) {
	_ = s.raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) }) // after a failure: none
	return n
}

// systemCall is a read or a write. A closure in its place would be allocated for each call.
type systemCall struct {
	number  uintptr
	buffer  []byte
	result  uintptr
	errno   syscall.Errno
	attempt func(fd uintptr) (done bool)
}

var systemCalls = sync.Pool{New: func() any {
	c := new(systemCall)
	c.attempt = func(fd uintptr) bool {
		for c.errno = unix.EINTR; c.errno == unix.EINTR; {
			c.result, _, c.errno = unix.RawSyscall(c.number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(c.buffer))), uintptr(len(c.buffer)))
		}
		return c.errno != unix.EAGAIN
	}
	return c
}}
