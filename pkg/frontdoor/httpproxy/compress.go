package httpproxy

import (
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzhttp/writer/gzkp"
	"github.com/klauspost/compress/gzhttp/writer/zstdkp"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// compressMin is the shortest body worth compressing: about a packet.
const compressMin = 1024

// compress encodes answers with zstd or gzip. gzhttp's own handler holds back the headers of answers until
// their first byte, which delays event streams.
func compress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			next.ServeHTTP(w, r)
			return
		}
		c := &compressor{ResponseWriter: w, accept: r.Header.Get("Accept-Encoding")}
		next.ServeHTTP(c, r)
		if c.encoder != nil { // not after a panic: a broken answer must not look complete
			_ = c.encoder.Close() // the client is gone
		}
	})
}

// compressor decides when the headers are complete.
type compressor struct {
	http.ResponseWriter
	accept  string
	decided bool
	encoder encoder // nil: the body stays as it is
}

type encoder interface {
	io.WriteCloser
	Flush() error
}

func (c *compressor) WriteHeader(status int) {
	if !c.decided && status >= 200 {
		c.decided = true
		if header := c.Header(); status != http.StatusNoContent && status != http.StatusNotModified && compressible(header) {
			c.start(header)
		}
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *compressor) start(header http.Header) {
	header.Add("Vary", "Accept-Encoding") // caches must know, also if this client gets the plain body
	switch {
	case accepts(c.accept, "zstd"):
		header.Set("Content-Encoding", "zstd")
		c.encoder = zstdkp.NewWriter(c.ResponseWriter, int(zstd.SpeedFastest))
	case accepts(c.accept, "gzip"):
		header.Set("Content-Encoding", "gzip")
		c.encoder = gzkp.NewWriter(c.ResponseWriter, gzip.DefaultCompression)
	default:
		return
	}
	header.Del("Content-Length")
	header.Del("Accept-Ranges") // ranges of the plain body do not fit
	if tag := header.Get("ETag"); tag != "" && !strings.HasPrefix(tag, "W/") {
		header.Set("ETag", "W/"+tag) // other bytes, same meaning
	}
}

func (c *compressor) Write(b []byte) (int, error) {
	if !c.decided {
		if c.Header().Get("Content-Type") == "" {
			c.Header().Set("Content-Type", http.DetectContentType(b)) // the server would look at encoded bytes
		}
		c.WriteHeader(http.StatusOK)
	}
	if c.encoder != nil {
		return c.encoder.Write(b)
	}
	return c.ResponseWriter.Write(b)
}

// Flush sends what was written to the client.
func (c *compressor) Flush() {
	if !c.decided {
		c.WriteHeader(http.StatusOK)
	}
	if c.encoder != nil {
		_ = c.encoder.Flush() // the next write fails too
	}
	_ = http.NewResponseController(c.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (c *compressor) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// compressible reports whether an answer gains from compression and may be changed.
func compressible(h http.Header) bool {
	if h.Get("Content-Encoding") != "" || h.Get("Content-Range") != "" || strings.Contains(h.Get("Cache-Control"), "no-transform") {
		return false
	}
	if length, err := strconv.Atoi(h.Get("Content-Length")); err == nil && length < compressMin {
		return false
	}
	kind, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	switch kind = strings.TrimSpace(kind); kind {
	case "text/event-stream":
		return false
	case "application/javascript", "application/json", "application/wasm", "application/x-javascript",
		"application/x-ndjson", "application/xml", "font/otf", "font/ttf", "image/bmp", "image/x-icon":
		return true
	}
	return strings.HasPrefix(kind, "text/") ||
		(strings.HasSuffix(kind, "+json") || strings.HasSuffix(kind, "+xml")) && !strings.HasPrefix(kind, "application/grpc")
}

// accepts reports whether an Accept-Encoding header names a coding, without a weight of 0.
func accepts(header, coding string) bool {
	for part := range strings.SplitSeq(header, ",") {
		name, weight, _ := strings.Cut(part, ";")
		if strings.EqualFold(strings.TrimSpace(name), coding) {
			_, value, weighted := strings.Cut(weight, "=")
			q, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			return !weighted || err == nil && q > 0
		}
	}
	return false
}
