package http1

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
)

// Arrived reports whether reading the body of a response cannot block.
func Arrived(response *http.Response) bool {
	_, whole := response.Body.(*buffered)
	return whole || response.Body == http.NoBody
}

// buffered is a body that has arrived with the head of its response.
type buffered struct{ bytes.Reader }

// takeBuffered takes n bytes, which the reader must have in its buffer.
func takeBuffered(from *bufio.Reader, n int) *buffered {
	content := make([]byte, n)
	_, _ = from.Read(content) // copies from the buffer: cannot fail
	body := new(buffered)
	body.Reset(content)
	return body
}

func (*buffered) Close() error { return nil }

// stream is a body that the caller reads from the connection.
type stream struct {
	conn     *conn
	exchange *exchange
	response *http.Response
	source   io.Reader // not closed, because that would read the rest
	err      error     // of the last read

	once  sync.Once
	ended chan bool // gets whether the connection was kept
}

func (s *stream) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err // another request may have the connection
	}
	n, err := s.source.Read(p)
	if err != nil {
		s.end(err)
		if err != io.EOF { //nolint:errorlint // readers return io.EOF itself
			err = s.conn.abort(s.exchange, err) // the first cause, such as a cancellation
		}
	}
	s.err = err
	return n, err
}

func (s *stream) Close() error {
	s.end(http.ErrBodyReadAfterClose)
	return nil
}

// end releases the connection if the cause is io.EOF, and otherwise closes it. The first call counts.
func (s *stream) end(cause error) {
	s.once.Do(func() {
		if cause == io.EOF { //nolint:errorlint // readers return io.EOF itself
			s.ended <- s.conn.release(s.exchange, s.response)
			return
		}
		_ = s.conn.abort(s.exchange, cause)
		s.ended <- false
	})
}

// upgraded is the body of "101 Switching Protocols": the connection itself, which the caller now owns.
type upgraded struct {
	net.Conn
	reader *bufio.Reader // may have the first bytes of the new protocol
}

func (u *upgraded) Read(p []byte) (int, error) { return u.reader.Read(p) }

// CloseWrite tells the server that the client has sent everything.
func (u *upgraded) CloseWrite() error {
	if half, ok := u.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
