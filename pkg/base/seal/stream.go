package seal

import (
	"bufio"
	"bytes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
)

// An encrypted stream is a head and numbered chunks. All chunks but the last are full. The last
// chunk, which may be empty, is marked as such, so that a truncated stream is noticed.

const chunkSize = 64 << 10

var (
	more = []byte{0}
	last = []byte{1}
)

// PlainSize returns the size of the content of an encrypted stream. Of a truncated stream without
// content it is 0.
func PlainSize(sealed int64) int64 {
	body := max(sealed-HeadSize, 0)
	chunks := (body + chunkSize + tagSize - 1) / (chunkSize + tagSize)
	return max(body-chunks*tagSize, 0)
}

// Writer returns a writer that encrypts to w, with the ring's newest key. Close completes the stream,
// without closing w.
func (r *Ring) Writer(w io.Writer) io.WriteCloser {
	head, aead := r.begin()
	return &writer{to: w, aead: aead, head: head, buf: make([]byte, 0, chunkSize+tagSize)}
}

type writer struct {
	to    io.Writer
	aead  cipher.AEAD
	head  []byte // until written
	buf   []byte
	count uint64
}

func (w *writer) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if len(w.buf) == chunkSize {
			if err := w.flush(more); err != nil {
				return 0, err
			}
		}
		fits := min(len(p), chunkSize-len(w.buf))
		w.buf, p = append(w.buf, p[:fits]...), p[fits:]
	}
	return n, nil
}

func (w *writer) Close() error { return w.flush(last) }

func (w *writer) flush(kind []byte) error {
	if w.head != nil {
		if _, err := w.to.Write(w.head); err != nil {
			return err
		}
		w.head = nil
	}
	w.count++
	_, err := w.to.Write(w.aead.Seal(w.buf[:0], nonce(w.count), w.buf, kind))
	w.buf = w.buf[:0]
	return err
}

// Reader returns a reader that decrypts a stream. Returned data is authentic; that the stream is
// complete is known only at its end.
func (r *Ring) Reader(from io.Reader) io.Reader {
	return &reader{ring: r, from: bufio.NewReaderSize(from, chunkSize+tagSize)}
}

type reader struct {
	ring  *Ring
	from  *bufio.Reader
	aead  cipher.AEAD
	rest  bytes.Reader
	count uint64
	err   error // after the last chunk
}

func (r *reader) Read(p []byte) (int, error) {
	for r.rest.Len() == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.err = r.next()
	}
	return r.rest.Read(p)
}

// next decrypts the next chunk. The caller must use the chunk before it handles the error, which is io.EOF
// for the last chunk.
func (r *reader) next() error {
	if r.aead == nil {
		var head [HeadSize]byte
		if _, err := io.ReadFull(r.from, head[:]); err != nil || !Sealed(head[:]) {
			return fmt.Errorf("open sealed stream: %w", errors.Join(errDamaged, err))
		}
		var err error
		if r.aead, err = r.ring.aead(head); err != nil {
			return fmt.Errorf("open sealed stream: %w", err)
		}
	}
	chunk := make([]byte, chunkSize+tagSize)
	n, err := io.ReadFull(r.from, chunk)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
	case err != nil:
		return fmt.Errorf("open sealed stream: %w", err)
	}
	_, peek := r.from.Peek(1)
	kind, end := more, error(nil)
	if errors.Is(peek, io.EOF) {
		kind, end = last, io.EOF
	}
	r.count++
	plain, err := r.aead.Open(chunk[:0], nonce(r.count), chunk[:n], kind)
	if err != nil {
		return fmt.Errorf("open sealed stream: chunk %d: %w", r.count, errDamaged)
	}
	r.rest.Reset(plain)
	return end
}
