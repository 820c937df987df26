package http1

import (
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

var errUnwanted = errors.New("the server has responded without asking for the body")

// send writes the request. If the socket fails, receive still gets a response that has arrived before.
func (k *conn) send(e *exchange) {
	r := e.request
	var body *upload
	if hasBody(r) {
		body = &upload{ReadCloser: r.Body, proceed: e.proceed, patience: k.client.ContinueTimeout}
		withUpload := *r
		withUpload.Body = body
		r = &withUpload
	}
	err := r.Write(k.writer)
	if err == nil {
		err = k.writer.Flush()
	}
	if err != nil && !k.out.failed {
		if body != nil {
			err = cmp.Or(body.failure(), err) // Request.Write hides the type of the body's error
		}
		if !errors.Is(err, errUnwanted) {
			_ = k.abort(e, err) // the server would wait for the rest
		}
	}
	k.written <- err == nil
}

// upload is the body of a request.
type upload struct {
	io.ReadCloser
	proceed  chan bool // see exchange
	patience time.Duration
	err      atomic.Pointer[error] // Request.Write may read the first byte in another goroutine
}

func (u *upload) Read(p []byte) (n int, err error) {
	if u.wanted() {
		n, err = u.ReadCloser.Read(p)
	} else {
		err = errUnwanted
	}
	if err != nil && err != io.EOF {
		u.err.Store(new(err))
	}
	return n, err
}

// wanted waits for "100 Continue" before the first read, if the request expects it.
func (u *upload) wanted() bool {
	proceed := u.proceed
	if proceed == nil {
		return true
	}
	u.proceed = nil
	select {
	case send := <-proceed:
		return send
	case <-time.After(u.patience):
		return true
	}
}

// failure returns the error of a read, or nil.
func (u *upload) failure() error {
	if err := u.err.Load(); err != nil {
		return *err
	}
	return nil
}

// socketWriter distinguishes socket errors from errors of the request.
type socketWriter struct {
	socket net.Conn
	failed bool
}

func (w *socketWriter) Write(p []byte) (int, error) {
	n, err := w.socket.Write(p)
	w.failed = w.failed || err != nil
	return n, err
}

// ReadFrom makes a bufio.Writer pass each part of a body on at once.
func (w *socketWriter) ReadFrom(r io.Reader) (int64, error) {
	if rest, known := r.(*io.LimitedReader); known && rest.N <= 32<<10 {
		return io.Copy(struct{ io.Writer }{w}, r) // with a buffer of the body's size
	}
	buffer := uploadBuffers.Get().(*uploadBuffer)
	defer uploadBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{w}, r, buffer[:])
}

// uploadBuffer fits into one packet for the network card to segment.
type uploadBuffer [60 << 10]byte

var uploadBuffers = sync.Pool{New: func() any { return new(uploadBuffer) }}
