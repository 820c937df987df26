package httpproxy

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// closedAfterEnd is a request's body whose server closes it as soon as it is read, because the answer begins.
type closedAfterEnd struct{ read bool }

func (b *closedAfterEnd) Read(p []byte) (int, error) {
	if b.read {
		return 0, http.ErrBodyReadAfterClose
	}
	b.read = true
	return copy(p, "body"), io.EOF
}

func TestUploadStaysEnded(t *testing.T) {
	u := &upload{Reader: &closedAfterEnd{}}
	for _, want := range []string{"body", ""} {
		if got, err := io.ReadAll(u); string(got) != want || err != nil || u.broken.Load() {
			t.Errorf("read %q, %v, broken: %t; want %q", got, err, u.broken.Load(), want)
		}
	}
}

// Long bodies are gathered in both directions. They must arrive unchanged, also when streams share a connection,
// and when flow control stops a write halfway.
func TestLongBodies(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		body := must(io.ReadAll(r.Body))
		if r.URL.Path == "/known" {
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		}
		w.Write(body)
	}))
	content := make([]byte, 1<<20+1)
	rand.Read(content)
	for name, change := range map[string]func(*http.Transport){
		"HTTP/1.1":               func(to *http.Transport) { to.ForceAttemptHTTP2 = false },
		"HTTP/2":                 func(*http.Transport) {},
		"HTTP/2, a small window": func(to *http.Transport) { to.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 20_000} },
	} {
		client := f.client()
		change(client.Transport.(*http.Transport))
		var requests sync.WaitGroup
		for _, path := range []string{"/known", "/unknown"} {
			for _, size := range []int{serverBuffers + 1, maxRecord + 1, largeBuffer, largeBuffer + 1, len(content)} {
				requests.Go(func() {
					var got []byte
					response, err := client.Post("https://example.com"+path, "", bytes.NewReader(content[:size]))
					if err == nil {
						got, err = io.ReadAll(response.Body)
					}
					if err != nil || !bytes.Equal(got, content[:size]) {
						t.Errorf("%s, %s: got %d of %d bytes, or others: %v", name, path, len(got), size, err)
					}
				})
			}
		}
		requests.Wait()
	}
}

// The task returns each part of a long upload, and the client sends the next part only then.
func TestLongBodiesAreNotHeldBack(t *testing.T) {
	sizes, length := []int{1, 16 << 10, 2 * maxRecord, largeBuffer, 200_000, 1}, 0
	for _, size := range sizes {
		length += size
	}
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		control.EnableFullDuplex()
		w.Header().Set("Content-Length", strconv.Itoa(length))
		for _, size := range sizes {
			part := make([]byte, size)
			io.ReadFull(r.Body, part)
			w.Write(part)
			control.Flush()
		}
	}))
	conn := tls.Client(must(f.dial(t.Context(), "", "example.com:443")), &tls.Config{RootCAs: f.roots, ServerName: "example.com", DynamicRecordSizingDisabled: true})
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: example.com\r\nContent-Length: %d\r\n\r\n", length)
	var response *http.Response
	for _, size := range sizes {
		part := make([]byte, size)
		must(conn.Write(part))
		if response == nil {
			response = must(http.ReadResponse(bufio.NewReader(conn), nil))
		}
		if n, err := io.ReadFull(response.Body, part); err != nil {
			t.Fatalf("%d of %d bytes came back: %v", n, size, err)
		}
	}
}

// curl asks to continue before a large upload, and gives up if a write fails before it has read the refusal.
func TestRefusalOfAnExpectedUploadArrives(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		io.CopyN(io.Discard, r.Body, 1000)
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	}))
	conn := tls.Client(must(f.dial(t.Context(), "", "example.com:443")), &tls.Config{RootCAs: f.roots, ServerName: "example.com"})
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	answers, began := bufio.NewReader(conn), time.Now()
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: example.com\r\nExpect: 100-continue\r\nContent-Length: 1000000000000\r\n\r\n")
	status := must(http.ReadResponse(answers, nil)).StatusCode
	failed := make(chan time.Time, 1)
	go func() {
		for part := make([]byte, 16<<10); ; {
			if _, err := conn.Write(part); err != nil {
				failed <- time.Now()
				return
			}
		}
	}()
	for status == http.StatusContinue {
		status = must(http.ReadResponse(answers, nil)).StatusCode
	}
	if after := (<-failed).Sub(began); status != http.StatusRequestEntityTooLarge || after < lingerTime {
		t.Errorf("status %d, and the upload has failed after %v", status, after)
	}
}

// Only a reset tells a client of HTTP/1.0 that an answer is incomplete, also if it has asked to continue.
func TestCutAnswerToAnExpectedUpload(t *testing.T) {
	begun := make(chan struct{})
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, "first half")
		http.NewResponseController(w).Flush()
		select {
		case <-begun:
		case <-t.Context().Done():
		}
		panic(http.ErrAbortHandler)
	}))
	conn := tls.Client(must(f.dial(t.Context(), "", "example.com:443")), &tls.Config{RootCAs: f.roots, ServerName: "example.com"})
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprint(conn, "POST / HTTP/1.0\r\nHost: example.com\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nhi")
	answers := bufio.NewReader(conn)
	response := must(http.ReadResponse(answers, nil))
	for response.StatusCode == http.StatusContinue {
		response = must(http.ReadResponse(answers, nil))
	}
	close(begun)
	if body, err := io.ReadAll(response.Body); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the answer %q ends with %v", body, err)
	}
}
