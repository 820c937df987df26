package door

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
)

// upload is the body of a request on its way to a task.
type upload struct {
	io.Reader             // nil: the request has no body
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
	n, err := u.Reader.Read(p)
	if err == io.EOF {
		u.ended.Store(true)
	} else if err != nil {
		u.broken.Store(true)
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
