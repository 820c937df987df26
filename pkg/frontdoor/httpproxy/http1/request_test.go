package http1

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

const refusal = "HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n"

// pipe returns a body that the script writes.
func (p *play) pipe() (io.Reader, *io.PipeWriter) {
	r, w := io.Pipe()
	p.t.Cleanup(func() { w.CloseWithError(io.ErrClosedPipe) })
	return r, w
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

var uploads = map[string]func(*play){
	"with a length": func(p *play) {
		c := p.start("PUT", strings.NewReader("abc"))
		s := p.accept().head()
		p.expect(s.in, "abc")
		s.say(ok)
		c.finish()
	},
	"chunked, with a trailer": func(p *play) {
		c := p.start("POST", strings.NewReader("abc"), length(-1), func(r *http.Request) { r.Trailer = http.Header{"Sum": {"3"}} })
		s := p.accept().head()
		p.expect(s.in, "3\r\nabc\r\n0\r\nSum: 3\r\n\r\n")
		s.say(ok)
		c.finish()
	},
	"full duplex": func(p *play) {
		body, more := p.pipe()
		c := p.start("POST", body, length(2))
		s := p.accept().head().say("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
		c.head()
		for _, part := range []string{"a", "b"} {
			io.WriteString(more, part)
			p.expect(s.in, part)
			s.say(part)
			p.expect(c.response.Body, part)
		}
		c.rest()
	},
	"an early response, while the body stalls": func(p *play) {
		body, _ := p.pipe()
		c := p.start("POST", body, length(9))
		s := p.accept().head().say(refusal + "\r\nno")
		c.finish()
		s.replaced()
	},
	"an early response, while the server does not read": func(p *play) {
		c := p.start("POST", endless{}, length(1<<40))
		s := p.accept().head().say(refusal + "\r\nno")
		c.finish()
		s.replaced()
	},
	"the server hangs up": func(p *play) {
		c := p.start("POST", endless{}, length(-1))
		p.accept().head().Close()
		c.finish()
	},
	"the body breaks off": func(p *play) {
		body, more := p.pipe()
		c := p.start("POST", body, length(-1))
		s := p.accept().head()
		io.WriteString(more, "a")
		p.expect(s.in, "1\r\na\r\n")
		broken := errors.New("broken")
		more.CloseWithError(broken)
		c.finish()
		p.note("the body's error: %t; %d more bytes", errors.Is(c.err, broken), s.closed())
	},
	"the body is too short": func(p *play) {
		c := p.start("POST", io.MultiReader(strings.NewReader("abc")), length(9))
		s := p.accept().head()
		c.finish()
		s.replaced()
	},
	"cancelled": func(p *play) {
		c := p.start("POST", endless{}, length(-1))
		s := p.accept().head()
		c.cancel()
		c.finish()
		s.replaced()
	},
	"Expect, and 100 Continue": func(p *play) {
		c := p.start("PUT", strings.NewReader("abc"), with("Expect", "100-continue"))
		s := p.accept().head().say("HTTP/1.1 100 Continue\r\n\r\n")
		p.expect(s.in, "abc")
		s.say(ok)
		c.finish()
	},
	"Expect, and a refusal that closes": func(p *play) {
		c := p.start("PUT", strings.NewReader("abc"), with("Expect", "100-continue"))
		s := p.accept().head().say(refusal + "Connection: close\r\n\r\nno")
		c.finish()
		p.note("%d bytes of the body", s.closed())
	},
	"Expect, and a refusal that keeps the connection": func(p *play) {
		c := p.start("PUT", strings.NewReader("abc"), with("Expect", "100-continue"))
		s := p.accept().head().say(refusal + "\r\n")
		p.expect(s.in, "abc")
		s.say("no")
		c.finish()
	},
}

func TestUploads(t *testing.T) {
	for name, script := range uploads {
		t.Run(name, func(t *testing.T) { compare(t, timeouts{}, script) })
	}
}

func TestServerIgnoresExpect(t *testing.T) {
	compare(t, timeouts{proceed: 10 * time.Millisecond}, func(p *play) {
		c := p.start("PUT", strings.NewReader("abc"), with("Expect", "100-continue"))
		s := p.accept().head()
		p.expect(s.in, "abc")
		s.say(ok)
		c.finish()
	})
}
