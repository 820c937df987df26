package blockdev

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// quorum is the primary's NBD connection to QEMU's quorum, which passes each write and flush to both legs. It gets no reads.
type quorum struct {
	// failed ends the process. A failed request gets no reply, because only the local disk can cause that.
	failed func(error)

	sending sync.Mutex // for the next three
	conn    net.Conn
	buffer  []byte
	cookie  uint64

	mu   sync.Mutex
	open map[uint64]func() // by cookie: what follows the reply
}

func newQuorum(failed func(error)) *quorum {
	return &quorum{failed: failed, buffer: make([]byte, requestSize+4*bufferSize), open: map[uint64]func(){}}
}

// connect chooses the export in the simplest way, after which all replies are simple ones.
func (q *quorum) connect() error {
	const (
		fixedNewStyle, noZeroes = 1, 2
		exportName              = 1
	)
	conn, err := net.Dial("unix", quorumSocket)
	if err != nil {
		return err
	}
	be := binary.BigEndian
	choice := append(be.AppendUint32(nil, fixedNewStyle|noZeroes), "IHAVEOPT"...)
	choice = append(be.AppendUint32(be.AppendUint32(choice, exportName), uint32(len(qemuExport))), qemuExport...)
	if _, err := conn.Write(choice); err != nil {
		conn.Close()
		return fmt.Errorf("connect to %s: %w", storageDaemon, err)
	}
	const sizeAndFlags = 10
	if _, err := io.CopyN(io.Discard, conn, int64(headerSizes[greeting]+sizeAndFlags)); err != nil {
		conn.Close()
		return fmt.Errorf("connect to %s: %w", storageDaemon, err)
	}
	q.conn = conn
	go q.readReplies(conn)
	return nil
}

// readReplies ends with the connection. The end of QEMU ends the process anyway.
func (q *quorum) readReplies(conn net.Conn) {
	in, reply := bufio.NewReader(conn), make([]byte, replySize)
	for {
		if _, err := io.ReadFull(in, reply); err != nil {
			return
		}
		errno, cookie := unix.Errno(binary.BigEndian.Uint32(reply[4:])), binary.BigEndian.Uint64(reply[8:])
		if errno != 0 { // NBD has the numbers of Linux
			q.failed(diskFault(errno))
			return
		}
		q.mu.Lock()
		done := q.open[cookie]
		delete(q.open, cookie)
		q.mu.Unlock()
		done()
	}
}

// send sends a request, with the bytes of a write from data. done is called when both legs have finished it.
func (q *quorum) send(req blockRequest, data io.Reader, done func()) error {
	q.sending.Lock()
	defer q.sending.Unlock()
	q.cookie++
	req.cookie = q.cookie
	q.mu.Lock()
	q.open[req.cookie] = done
	q.mu.Unlock()

	out, left := req.appendTo(q.buffer[:0]), req.payload()
	for {
		part := out[len(out):min(int64(len(out))+left, int64(cap(out)))]
		if _, err := io.ReadFull(data, part); err != nil {
			return err
		}
		if _, err := q.conn.Write(out[:len(out)+len(part)]); err != nil {
			return err
		}
		out, left = q.buffer[:0], left-int64(len(part))
		if left == 0 {
			return nil
		}
	}
}

// flush returns when both legs have flushed each write that had finished before.
func (q *quorum) flush(ctx context.Context) error {
	done := make(chan struct{})
	if err := q.send(blockRequest{command: commandFlush}, nil, func() { close(done) }); err != nil {
		return err
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// reconnect lets all requests finish, and keeps new ones waiting while restart replaces QEMU.
func (q *quorum) reconnect(ctx context.Context, restart func() error) error {
	q.sending.Lock()
	defer q.sending.Unlock()
	isDrained := func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.open) == 0
	}
	if !wait.Poll(ctx, time.Millisecond, isDrained) {
		return context.Cause(ctx)
	}
	q.conn.Close()
	if err := restart(); err != nil {
		return err
	}
	return q.connect()
}
