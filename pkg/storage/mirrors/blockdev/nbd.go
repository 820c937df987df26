package blockdev

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// The first four bytes of NBD's messages (doc/proto.md of the NBD project).
const (
	greeting        = 0x4e42444d
	optionReply     = 0x0003e889
	simpleReply     = 0x67446698
	structuredReply = 0x668e33ef
	extendedReply   = 0x6e8a278c

	option          = 0x49484156
	compactRequest  = 0x25609513
	extendedRequest = 0x21e41c71
)

// The sizes of a compact request and of a simple reply, without their data.
const requestSize, replySize = 28, 16

var headerSizes = map[uint32]int{greeting: 18, optionReply: 20, simpleReply: replySize, structuredReply: 20, extendedReply: 32, option: 16, compactRequest: requestSize, extendedRequest: 32}

// command is the type of a request.
type command uint16

const (
	commandRead       command = 0
	commandWrite      command = 1
	commandDisconnect command = 2
	commandFlush      command = 3
	commandTrim       command = 4
	commandZero       command = 6
)

// flagNoHole keeps the blocks of commandZero allocated.
const flagNoHole = 1 << 1

// blockRequest is the header of a compact request.
type blockRequest struct {
	flags          uint16
	command        command
	cookie         uint64
	offset, length int64
}

func parseRequest(h []byte) blockRequest {
	be := binary.BigEndian
	return blockRequest{
		flags: be.Uint16(h[4:]), command: command(be.Uint16(h[6:])), cookie: be.Uint64(h[8:]),
		offset: int64(be.Uint64(h[16:])), length: int64(be.Uint32(h[24:])),
	}
}

func (r blockRequest) appendTo(h []byte) []byte {
	be := binary.BigEndian
	h = be.AppendUint16(be.AppendUint16(be.AppendUint32(h, compactRequest), r.flags), uint16(r.command))
	return be.AppendUint32(be.AppendUint64(be.AppendUint64(h, r.cookie), uint64(r.offset)), uint32(r.length))
}

// payload returns the number of bytes that follow the header.
func (r blockRequest) payload() int64 {
	if r.command == commandWrite {
		return r.length
	}
	return 0
}

// errReply breaks the link. QEMU would pass the error on to the file system.
var errReply = errors.New("the other node's disk has failed")

// openRequests follows an NBD connection, to see the errors and the stalls of its server.
type openRequests struct {
	mu    sync.Mutex
	count int
	since time.Time // of the last reply, or of the first request after it
}

func (o *openRequests) add(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n < 0 || o.count == 0 {
		o.since = time.Now()
	}
	o.count += n
}

// withdraw takes a request back. Unlike a reply, that does not end the wait for the others.
func (o *openRequests) withdraw() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count--
}

func (o *openRequests) isIdle() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.count <= 0
}

// waited returns for how long the server has owed a reply, and sent none.
func (o *openRequests) waited() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.count <= 0 {
		return 0
	}
	return time.Since(o.since)
}

func (o *openRequests) copyRequests(to io.Writer, from io.Reader) error {
	const clientFlags = 4
	if _, err := io.CopyN(to, from, clientFlags); err != nil {
		return err
	}
	return o.copyMessages(to, from)
}

// copyMessages copies one direction, and stops before the first error reply.
func (o *openRequests) copyMessages(to io.Writer, from io.Reader) error {
	in, buffer := bufio.NewReaderSize(from, bufferSize), make([]byte, bufferSize)
	for {
		header, err := in.Peek(4)
		if err != nil {
			return err
		}
		size, known := headerSizes[binary.BigEndian.Uint32(header)]
		if !known {
			return fmt.Errorf("unknown NBD message %x", header)
		}
		if header, err = in.Peek(size); err != nil {
			return err
		}
		data, opens, failed := parseHeader(header)
		if failed {
			return errReply
		}
		o.add(opens)
		var message io.Reader = in
		if opens > 0 {
			message = arrivingRequest{in, o}
		}
		if _, err := io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(message, int64(size)+data), buffer); err != nil {
			return err
		}
	}
}

// arrivingRequest reads a request, which does not count as open while the client owes its next bytes. Otherwise a
// primary that hangs in the middle of a write would blame the second copy, and give up the copy that could take over.
type arrivingRequest struct {
	client io.Reader
	open   *openRequests
}

func (r arrivingRequest) Read(data []byte) (int, error) {
	r.open.withdraw()
	defer r.open.add(1)
	return r.client.Read(data)
}

// parseHeader returns the number of bytes after a header, and whether the message opens (1) or closes (-1) a request.
// QEMU negotiates structured replies, so a simple reply has no data.
func parseHeader(h []byte) (data int64, opens int, failed bool) {
	const (
		done           = 1       // a flag of a reply
		errorBit       = 1 << 15 // of a reply's type
		ack, refusedBy = 1, 1 << 31
	)
	be := binary.BigEndian
	closes := func(last bool) int {
		if last {
			return -1
		}
		return 0
	}
	switch magic := be.Uint32(h); magic {
	case greeting:
		return 0, -1, false
	case option:
		return int64(be.Uint32(h[12:])), 1, false
	case optionReply:
		kind := be.Uint32(h[12:])
		return int64(be.Uint32(h[16:])), closes(kind == ack || kind&refusedBy != 0), false
	case simpleReply:
		return 0, -1, be.Uint32(h[4:]) != 0
	case structuredReply:
		return int64(be.Uint32(h[16:])), closes(be.Uint16(h[4:])&done != 0), be.Uint16(h[6:])&errorBit != 0
	case extendedReply:
		return int64(be.Uint64(h[24:])), closes(be.Uint16(h[4:])&done != 0), be.Uint16(h[6:])&errorBit != 0
	case compactRequest:
		data = int64(be.Uint32(h[24:]))
	default:
		data = int64(be.Uint64(h[24:]))
	}
	if command(be.Uint16(h[6:])) != commandWrite {
		data = 0
	}
	return data, 1, false
}
