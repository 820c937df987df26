package httpproxy

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxRecord is the size of the largest TLS record that crypto/tls writes, with room for any cipher's overhead.
	maxRecord = 16<<10 + 256
	// serverBuffers is more than net/http's server keeps back from a write.
	serverBuffers = 8 << 10
	// gatherLimit is how long records wait for the rest of a write that flow control has stopped.
	gatherLimit = time.Millisecond
)

// gatherer sends the TLS records of a large write with one system call. crypto/tls makes a call for each record,
// and HTTP/2 adds a record of 9 bytes to each frame. Every call takes a packet through the whole network stack.
type gatherer struct {
	socket   net.Conn
	mayStall atomic.Bool  // HTTP/2, whose flow control may stop a write halfway
	expected atomic.Int64 // bytes that are about to be written

	mu   sync.Mutex
	held *records    // nil between large writes, so that an idle connection has no buffer
	late *time.Timer // runs while records are held, if the write may stall
}

// records wait for the rest of their write.
type records struct {
	size  int
	bytes [largeBuffer + maxRecord]byte
}

var recordsPool = sync.Pool{New: func() any { return new(records) }}

// gathererOf returns the gatherer of a request's connection. It returns nil unless that has TLS and TCP.
func gathererOf(r *http.Request) *gatherer {
	c := tlsConnOf(r)
	if c == nil {
		return nil
	}
	c.out.mayStall.Store(r.ProtoMajor == 2)
	return &c.out
}

// expect announces a write of n bytes to the server's http.ResponseWriter, or with 0 the end of that write.
func (g *gatherer) expect(n int) { g.expected.Store(int64(n - serverBuffers)) }

// Write holds p back if more is expected. A later call then reports the socket's error.
func (g *gatherer) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	more := g.expected.Add(-int64(len(p))) > 0
	if len(p) > maxRecord || !more && g.held == nil {
		if err := g.flush(); err != nil {
			return 0, err
		}
		return g.socket.Write(p)
	}
	if g.held == nil {
		g.held = recordsPool.Get().(*records)
		if g.mayStall.Load() {
			g.late = time.AfterFunc(gatherLimit, g.giveUp)
		}
	}
	g.held.size += copy(g.held.bytes[g.held.size:], p)
	if more && g.held.size <= largeBuffer {
		return len(p), nil
	}
	return len(p), g.flush()
}

// giveUp sends the records whose rest is late.
func (g *gatherer) giveUp() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expect(0)
	if g.flush() != nil {
		_ = g.socket.Close() // no caller can get the error
	}
}

func (g *gatherer) flush() error {
	held := g.held
	if held == nil {
		return nil
	}
	if g.late != nil {
		g.late.Stop()
	}
	_, err := g.socket.Write(held.bytes[:held.size])
	g.held, g.late, held.size = nil, nil, 0
	recordsPool.Put(held)
	return err
}
