package blockdev

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	exportSocket = "export"
	// readers is the number of reads that the image gets at a time.
	readers = 4
	// longestZeroing keeps each request short, also where the host's file system must write the zeroes.
	longestZeroing = 32 << 20
)

// export is the NBD server of nbdfuse. It marks writes and passes them to the quorum, and reads from the local image.
type export struct {
	disk   disk
	marker *marker
	quorum *quorum
	// repair fills a buffer that the image could not fill.
	repair func(data []byte, offset int64) error

	reads, writes openRequests // flushes count as writes
	// finished counts the finished writes. flushed is its value when the last finished flush began.
	finished, flushed atomic.Uint64

	accepting sync.Mutex // held while a write or a flush is passed on; for refuses
	refuses   bool

	replying sync.Mutex
	conn     net.Conn
}

// start serves one client in the background. failed gets each error but the client's end.
func (e *export) start(life context.Context, failed func(error)) error {
	listener, err := net.Listen("unix", exportSocket)
	if err != nil {
		return err
	}
	go func() {
		conn, err := listener.Accept()
		listener.Close()
		if err == nil {
			e.conn = conn
			err = e.serve(life)
			conn.Close()
		}
		if err != nil {
			failed(err)
		}
	}()
	return nil
}

// hello is the old handshake, which has no options. It names the largest size, because nbdfuse cannot follow a volume
// that grows. The loop device has the real one.
func hello() []byte {
	const (
		oldStyle                             = 0x420281861253
		hasFlags, canFlush, canTrim, canZero = 1 << 0, 1 << 2, 1 << 5, 1 << 6
		padding                              = 124
	)
	be := binary.BigEndian
	data := be.AppendUint64(be.AppendUint64([]byte("NBDMAGIC"), oldStyle), api.MaxMirrorSize)
	return append(be.AppendUint32(data, hasFlags|canFlush|canTrim|canZero), make([]byte, padding)...)
}

func (e *export) serve(life context.Context) error {
	if _, err := e.conn.Write(hello()); err != nil {
		return err
	}
	reads := make(chan blockRequest, 64)
	defer close(reads)
	for range readers {
		go e.readAll(reads)
	}
	in, header := bufio.NewReaderSize(e.conn, bufferSize), make([]byte, requestSize)
	for {
		_, readErr := io.ReadFull(in, header)
		req := parseRequest(header)
		if hasEnded := readErr != nil || req.command == commandDisconnect; hasEnded {
			return nil
		}
		if req.command == commandRead {
			e.reads.add(1)
			reads <- req
		} else if err := e.change(life, req, in); err != nil {
			return err
		}
	}
}

// change passes on or refuses a request that is no read. data has the bytes of a write.
func (e *export) change(life context.Context, req blockRequest, data io.Reader) error {
	e.accepting.Lock()
	defer e.accepting.Unlock()
	if e.refuses {
		_, err := io.CopyN(io.Discard, data, req.payload())
		e.reply(req, unix.EIO, nil)
		return err
	}
	switch req.command {
	case commandWrite:
		return e.write(life, req, data, func() { e.reply(req, 0, nil) })
	case commandFlush:
		return e.flush(req)
	case commandTrim, commandZero:
		return e.zero(life, req)
	}
	return fmt.Errorf("nbdfuse has sent the unknown command %d", req.command)
}

// refuseWrites fails all later writes and flushes, and returns when both legs have finished the earlier ones.
// So both copies end with the same writes, as after a crash of the file system.
func (e *export) refuseWrites(ctx context.Context) error {
	e.accepting.Lock()
	e.refuses = true
	e.accepting.Unlock()
	if !wait.Poll(ctx, time.Millisecond, e.writes.isIdle) {
		return context.Cause(ctx)
	}
	return nil
}

// reply ignores errors: the end of nbdfuse ends the process anyway.
func (e *export) reply(req blockRequest, errno unix.Errno, data []byte) {
	be := binary.BigEndian
	header := be.AppendUint64(be.AppendUint32(be.AppendUint32(make([]byte, 0, replySize), simpleReply), uint32(errno)), req.cookie)
	e.replying.Lock()
	defer e.replying.Unlock()
	_, _ = (&net.Buffers{header, data}).WriteTo(e.conn)
}

// write passes data or zeroes on when their regions are marked, and both legs have finished earlier writes to these bytes.
func (e *export) write(life context.Context, req blockRequest, data io.Reader, done func()) error {
	e.writes.add(1)
	written, err := e.marker.beginWrite(life, req.offset, req.length)
	if err != nil {
		return err
	}
	return e.quorum.send(req, data, func() {
		e.marker.endWrite(written)
		e.finished.Add(1)
		e.writes.add(-1)
		done()
	})
}

// flush answers at once if no write has finished since the last flush began. XFS often flushes twice in a row.
func (e *export) flush(req blockRequest) error {
	finished := e.finished.Load()
	if finished == e.flushed.Load() {
		e.reply(req, 0, nil)
		return nil
	}
	e.writes.add(1)
	return e.quorum.send(req, nil, func() {
		e.flushed.Store(finished)
		e.writes.add(-1)
		e.reply(req, 0, nil)
	})
}

// zero turns a trim into zeroes that stay allocated. It skips what was never written, so that gets no marks.
func (e *export) zero(life context.Context, req blockRequest) error {
	var parts atomic.Int64
	done := func() {
		if parts.Add(-1) == 0 {
			e.reply(req, 0, nil)
		}
	}
	parts.Add(1)
	end := req.offset + req.length
	for at := e.disk.nextData(req.offset, end); at < end; {
		length := e.disk.nextHole(at, min(end, at+longestZeroing)) - at
		parts.Add(1)
		if err := e.write(life, blockRequest{command: commandZero, flags: flagNoHole, offset: at, length: length}, nil, done); err != nil {
			return err
		}
		at = e.disk.nextData(at+length, end)
	}
	done()
	return nil
}

// readAll answers reads until there are no more.
func (e *export) readAll(requests <-chan blockRequest) {
	var buffer []byte
	for req := range requests {
		data, err := e.read(req, &buffer)
		if err != nil {
			e.reply(req, unix.EIO, nil)
		} else {
			e.reply(req, 0, data)
		}
		e.reads.add(-1)
	}
}

// read returns a request's bytes in a buffer, which it enlarges if need be. FUSE may split a read within a block.
func (e *export) read(req blockRequest, buffer *[]byte) (_ []byte, err error) {
	skipped := req.offset % blockSize
	length := int((skipped + req.length + blockSize - 1) / blockSize * blockSize)
	if len(*buffer) < length {
		_ = unix.Munmap(*buffer) // there is none at first
		*buffer, err = newBuffer(max(length, 4*bufferSize))
		if err != nil {
			return nil, err
		}
	}
	blocks, offset := (*buffer)[:length], req.offset-skipped
	if _, err = e.disk.ReadAt(blocks, offset); err != nil {
		err = e.repair(blocks, offset)
	}
	return blocks[skipped:][:req.length], err
}
