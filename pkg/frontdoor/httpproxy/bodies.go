package httpproxy

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

// upload is the body of a request on its way to a task.
type upload struct {
	io.Reader             // nil: the request has no body
	records   *conn       // has the TLS records of a long body by HTTP/1; nil: the body comes in another way
	begun     atomic.Bool // the request cannot be sent again
	ended     atomic.Bool
	broken    atomic.Bool // by the client's fault
}

func (u *upload) Read(p []byte) (int, error) {
	// A request's writer reads once more after the end. By then the answer may have begun, and the server has
	// closed the body: that error would end the connection to the task.
	if u.ended.Load() {
		return 0, io.EOF
	}
	u.begun.Store(true)
	n, err := u.readArrived(p)
	if err == io.EOF { //nolint:errorlint // io.Reader ends with exactly this error; a wrapped one is a failure
		u.ended.Store(true)
	} else if err != nil {
		u.broken.Store(true)
	}
	return n, err
}

// readArrived reads once, and then goes on with the TLS records that have already arrived. crypto/tls returns one
// record at a time, and each would go to the task with a system call of its own.
func (u *upload) readArrived(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if u.records == nil || err != nil {
		return n, err
	}
	for arrived := u.records.unread(); arrived >= maxRecord && n < len(p) && err == nil; arrived -= maxRecord {
		var more int
		more, err = u.Reader.Read(p[n:])
		n += more
	}
	return n, err
}

// Close does nothing: transports close the bodies of failed requests, which may be sent again.
func (u *upload) Close() error { return nil }

// outlast lets an unfinished upload by HTTP/1 go on while the answer is sent. The answer then ends the
// connection, and says so: the rest of the body may never be read.
func (u *upload) outlast(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 && u.Reader != nil && !u.ended.Load() {
		_ = http.NewResponseController(w).EnableFullDuplex() // HTTP/1 supports it
		w.Header().Set("Connection", "close")
	}
}

// answerBody is the body of a task's answer. It records why the answer is incomplete.
type answerBody struct {
	io.ReadCloser
	exchange *exchange
	upload   *upload
}

func (b *answerBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if e := b.exchange; err != nil && err != io.EOF && e.Err() == nil && !b.upload.broken.Load() {
		e.failure = fmt.Errorf("task %s broke off its answer: %w", e.task, err)
	}
	return n, err
}

// The sizes of the buffers that answers are copied through. An answer keeps its buffer until it ends, so only
// one that is known to be long gets a large buffer.
const (
	smallBuffer = 32 << 10
	largeBuffer = 60 << 10 // with the overhead of TLS, it fits into one packet for the card to segment
)

var (
	smallPool = sync.Pool{New: func() any { return new([smallBuffer]byte) }}
	largePool = sync.Pool{New: func() any { return new([largeBuffer]byte) }}
)

type smallBuffers struct{}

func (smallBuffers) Get() []byte  { return smallPool.Get().(*[smallBuffer]byte)[:] }
func (smallBuffers) Put(b []byte) { smallPool.Put((*[smallBuffer]byte)(b)) }

type largeBuffers struct{}

func (largeBuffers) Get() []byte  { return largePool.Get().(*[largeBuffer]byte)[:] }
func (largeBuffers) Put(b []byte) { largePool.Put((*[largeBuffer]byte)(b)) }
