package blockdev

import (
	"context"
	"io"
	"net"
	"sync"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// relay decides where the quorum's second leg leads: to the sink, or to the second copy. QEMU connects again whenever
// its connection ends. After a broken link it gets no answer, so writes wait.
type relay struct {
	mu      sync.Mutex
	next    func(qemu net.Conn) // takes QEMU's next connection
	once    bool                // next takes only one
	open    net.Conn
	changed wait.Signal
}

// start leads QEMU to the sink.
func (r *relay) start(life context.Context) error {
	listener, err := net.Listen("unix", string(Leg))
	if err != nil {
		return err
	}
	r.toSink(life)
	go func() {
		for {
			qemu, err := listener.Accept()
			if err != nil {
				return
			}
			wait.Until(life, r.changed.Changed, func() bool { return r.tryCarry(qemu) })
		}
	}()
	return nil
}

// tryCarry has a new connection of QEMU carried. It returns false if the present way has had its only connection:
// QEMU then waits for the next route.
func (r *relay) tryCarry(qemu net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.once && r.open != nil {
		return false
	}
	r.open = qemu
	go r.next(qemu)
	return true
}

// route ends QEMU's connection, and has the next one carried. No reply from the previous way follows.
func (r *relay) route(once bool, carry func(qemu net.Conn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open != nil {
		r.open.Close()
	}
	r.open = nil
	r.next, r.once = carry, once
	r.changed.Wake()
}

// toSink lets writes finish without the second copy.
func (r *relay) toSink(life context.Context) {
	r.route(false, func(qemu net.Conn) {
		if sink, err := net.Dial("unix", "sink"); err == nil {
			_ = splice(life, qemu, sink, copyBytes, copyBytes)
		}
	})
}

// toPeer carries one connection to the second copy. That copy may lose writes that were not flushed when the
// connection ends, so it gets no second one.
func (r *relay) toPeer(ctx context.Context, broken context.CancelCauseFunc, leg *link) {
	r.route(true, func(qemu net.Conn) { broken(leg.carry(ctx, qemu)) })
}

// copier copies one direction of a connection until it ends.
type copier func(to io.Writer, from io.Reader) error

// splice copies both directions until one ends or ctx does, and closes both connections. It always returns an error.
func splice(ctx context.Context, client, server net.Conn, requests, replies copier) error {
	defer server.Close()
	defer client.Close()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() { end(requests(server, client)) }()
	go func() { end(replies(client, server)) }()
	<-ctx.Done()
	return context.Cause(ctx)
}

// bufferSize is the fixed buffer of each direction, in bytes.
const bufferSize = 64 << 10

func copyBytes(to io.Writer, from io.Reader) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, bufferSize))
	return err
}
