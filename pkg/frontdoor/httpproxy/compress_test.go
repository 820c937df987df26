package httpproxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/orch-dev/orch/pkg/api"
)

func decode(t *testing.T, resp *http.Response, body io.Reader) io.Reader {
	t.Helper()
	switch resp.Header.Get("Content-Encoding") {
	case "gzip":
		r, err := gzip.NewReader(body)
		if err != nil {
			t.Fatal(err)
		}
		return r
	case "zstd":
		r, err := zstd.NewReader(body, zstd.WithDecoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(r.Close)
		return r
	}
	return body
}

func TestCompress(t *testing.T) {
	text := strings.Repeat("The same again. ", 1000)
	f := serve(t, api.HTTPRoute{Compress: true}, func(w http.ResponseWriter, r *http.Request) {
		for _, line := range r.Header["Answer"] {
			name, value, _ := strings.Cut(line, ": ")
			w.Header().Set(name, value)
		}
		if r.Header.Get("Short") != "" {
			io.WriteString(w, text[:compressMin-1])
			return
		}
		if r.Header.Get("Chunked") == "" {
			w.Header().Set("Content-Length", fmt.Sprint(len(text)))
		}
		io.WriteString(w, text)
	})
	html := "Answer: Content-Type: text/html; charset=utf-8"
	for _, test := range []struct {
		name, want string
		header     []string
	}{
		{"browser", "zstd", []string{"Accept-Encoding: gzip, deflate, br, zstd", html}},
		{"gzip", "gzip", []string{"Accept-Encoding: gzip;q=0.5, zstd;q=0", html}},
		{"nothing accepted", "", []string{"Accept-Encoding: br, gzip; q=0.0", html}},
		{"no wish", "", []string{html}},
		{"unknown length", "gzip", []string{"Accept-Encoding: gzip", "Chunked: 1", html}},
		{"JSON", "gzip", []string{"Accept-Encoding: gzip", "Answer: Content-Type: application/problem+json"}},
		{"short", "", []string{"Accept-Encoding: gzip", "Short: 1", html}},
		{"picture", "", []string{"Accept-Encoding: gzip", "Answer: Content-Type: image/png"}},
		{"gRPC", "", []string{"Accept-Encoding: gzip", "Answer: Content-Type: application/grpc+json"}},
		{"events", "", []string{"Accept-Encoding: gzip", "Chunked: 1", "Answer: Content-Type: text/event-stream"}},
		{"not to be changed", "", []string{"Accept-Encoding: gzip", html, "Answer: Cache-Control: public, no-transform"}},
		{"range", "", []string{"Accept-Encoding: gzip", html, "Answer: Content-Range: bytes 0-15999/20000"}},
		{"encoded", "br", []string{"Accept-Encoding: gzip", html, "Answer: Content-Encoding: br"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			resp, body := f.do(t, "GET", "/", nil, append(test.header, `Answer: ETag: "1"`, "Answer: Accept-Ranges: bytes")...)
			if got := resp.Header.Get("Content-Encoding"); got != test.want {
				t.Fatalf("Content-Encoding %q, want %q", got, test.want)
			}
			plain, err := io.ReadAll(decode(t, resp, strings.NewReader(body)))
			if err != nil || !strings.HasPrefix(text, string(plain)) || len(plain) < compressMin-1 {
				t.Errorf("%d bytes, %v", len(plain), err)
			}
			encoded := test.want == "gzip" || test.want == "zstd"
			if encoded && len(body) > len(text)/10 {
				t.Errorf("%d bytes of %d", len(body), len(text))
			}
			if tag, ranges := resp.Header.Get("ETag"), resp.Header.Get("Accept-Ranges"); encoded != (tag == `W/"1"`) || encoded != (ranges == "") {
				t.Errorf("ETag %s, Accept-Ranges %q", tag, ranges)
			}
			if varies := resp.Header.Get("Vary") == "Accept-Encoding"; varies != (encoded || strings.HasPrefix(test.name, "no")) && test.name != "not to be changed" {
				t.Errorf("Vary: %v", varies)
			}
		})
	}
	if resp, _ := f.do(t, "HEAD", "/", nil, "Accept-Encoding: gzip", html); resp.ContentLength != int64(len(text)) {
		t.Errorf("HEAD: length %d", resp.ContentLength)
	}
}

// Each flush of a task reaches the client at once, also the one before the first byte.
func TestCompressStreams(t *testing.T) {
	next := make(chan string)
	f := serve(t, api.HTTPRoute{Compress: true}, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		w.(http.Flusher).Flush()
		for range 3 {
			fmt.Fprintln(w, <-next)
			w.(http.Flusher).Flush()
		}
	})
	for _, coding := range []string{"gzip", "zstd"} {
		r, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+f.cfg.HTTP.Addr().String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = "example.com"
		r.Header.Set("Accept-Encoding", coding)
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if got := resp.Header.Get("Content-Encoding"); got != coding {
			t.Fatalf("Content-Encoding %q", got)
		}
		next <- "one"
		lines := bufio.NewScanner(decode(t, resp, resp.Body))
		for _, line := range []string{"one", "two", "three"} {
			if line != "one" {
				next <- line
			}
			if !lines.Scan() || lines.Text() != line {
				t.Fatalf("%s: got %q, %v", coding, lines.Text(), lines.Err())
			}
		}
		resp.Body.Close()
	}
}
