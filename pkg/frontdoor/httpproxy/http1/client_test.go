package http1

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestResponses(t *testing.T) {
	const (
		status  = "HTTP/1.1 200 OK\r\n"
		chunked = status + "Transfer-Encoding: chunked\r\n"
	)
	for name, c := range map[string]struct {
		method, response string
		hangUp, kept     bool
	}{
		"short":                 {response: ok, kept: true},
		"long":                  {response: status + "Content-Length: 300000\r\n\r\n" + strings.Repeat("x", 300000), kept: true},
		"empty":                 {response: status + "Content-Length: 0\r\n\r\n", kept: true},
		"no content":            {response: "HTTP/1.1 204 No Content\r\n\r\n", kept: true},
		"not modified":          {response: "HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", kept: true},
		"chunked":               {response: chunked + "\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n", kept: true},
		"trailers":              {response: chunked + "Trailer: Sum\r\n\r\n1\r\na\r\n0\r\nSum: 1\r\nOther: 2\r\n\r\n", kept: true},
		"chunked with a length": {response: chunked + "Content-Length: 3\r\n\r\n1\r\na\r\n0\r\n\r\n", kept: true},
		"HEAD":                  {method: "HEAD", response: status + "Content-Length: 9\r\n\r\n", kept: true},
		"HEAD, chunked":         {method: "HEAD", response: chunked + "\r\n", kept: true},
		"HEAD with a body":      {method: "HEAD", response: ok},
		"early hints":           {response: "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n" + ok, kept: true},
		"101 without Upgrade":   {response: "HTTP/1.1 101 Switching Protocols\r\n\r\n"},
		"Connection: close":     {response: status + "Connection: close\r\nContent-Length: 2\r\n\r\nok"},
		"HTTP/1.0":              {response: "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok"},
		"HTTP/1.0, kept":        {response: "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 2\r\n\r\nok", kept: true},
		"until the end":         {response: status + "\r\nall of it", hangUp: true},
		"two responses":         {response: ok + ok},
		"stray bytes, chunked":  {response: chunked + "\r\n0\r\n\r\nmore"},
		"broken-off body":       {response: status + "Content-Length: 9\r\n\r\nabc", hangUp: true},
		"broken-off chunks":     {response: chunked + "\r\n1\r\na\r\n", hangUp: true},
		"broken-off head":       {response: status + "Content-Le", hangUp: true},
		"nothing":               {hangUp: true},
		"bad chunk":             {response: chunked + "\r\n1\r\na\r\nzz\r\n"},
		"two lengths":           {response: status + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nok"},
		"not HTTP":              {response: "SSH-2.0-OpenSSH\r\n"},
		"endless head":          {response: status + "A: " + strings.Repeat("a", maxHead)},
	} {
		t.Run(name, func(t *testing.T) {
			compare(t, timeouts{}, func(p *play) {
				call := p.start(c.method, nil, with("Cookie", "a"), with("Cookie", "b"))
				s := p.accept().head()
				go func() {
					if s.say(c.response); c.hangUp {
						s.Conn.(*net.TCPConn).CloseWrite()
					}
				}()
				call.finish()
				if c.kept {
					s.reused()
				} else {
					s.replaced()
				}
			})
		})
	}
}

func TestIdleConnections(t *testing.T) {
	for name, event := range map[string]func(*peer){
		"the server closes":    func(s *peer) { s.Conn.(*net.TCPConn).CloseWrite() },
		"the server says 408":  func(s *peer) { s.say("HTTP/1.1 408 Request Timeout\r\n\r\n") },
		"a stray response":     func(s *peer) { s.say(ok) },
		"CloseIdleConnections": func(s *peer) { s.client.CloseIdleConnections() },
		"idle after CloseIdleConnections": func(s *peer) {
			c := s.start("GET", nil)
			s.head().client.CloseIdleConnections()
			s.say(ok)
			c.finish()
		},
	} {
		t.Run(name, func(t *testing.T) {
			compare(t, timeouts{}, func(p *play) {
				s := p.warm()
				event(s)
				s.replaced()
			})
		})
	}
	t.Run("timeout", func(t *testing.T) {
		compare(t, timeouts{idle: 20 * time.Millisecond}, func(p *play) { p.warm().replaced() })
	})
}

// The server reads a request on a reused connection, and closes the connection.
func TestRetries(t *testing.T) {
	for name, c := range map[string]struct {
		method, body, said string
		retried            bool
	}{
		"GET":             {method: "GET", retried: true},
		"HEAD":            {method: "HEAD", retried: true},
		"POST":            {method: "POST"},
		"DELETE":          {method: "DELETE"},
		"GET with a body": {method: "GET", body: "a"},
		"half a response": {method: "GET", said: "HTTP/1.1 2"},
	} {
		t.Run(name, func(t *testing.T) {
			compare(t, timeouts{}, func(p *play) {
				s := p.warm()
				call := p.start(c.method, strings.NewReader(c.body))
				p.expect(s.head().in, c.body)
				s.say(c.said).Close()
				if c.retried {
					p.accept().head().say("HTTP/1.1 204 No Content\r\n\r\n")
				}
				call.finish() // would hang after another retry
			})
		})
	}
}

func TestCancellation(t *testing.T) {
	const half = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc"
	for name, script := range map[string]func(*call, *peer){
		"before the response": func(c *call, _ *peer) {
			c.cancel()
			c.finish()
			c.note("%v", c.err)
		},
		"during the body": func(c *call, s *peer) {
			s.say(half)
			c.head()
			c.expect(c.response.Body, "abc")
			c.cancel()
			c.rest()
		},
		"with an unread body": func(c *call, s *peer) {
			s.say(half)
			c.head()
			c.cancel()
		},
		"by closing the body": func(c *call, s *peer) {
			s.say(half)
			c.head()
			c.response.Body.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			compare(t, timeouts{}, func(p *play) {
				s := p.warm()
				script(p.start("GET", nil), s.head())
				s.replaced()
			})
		})
	}
	t.Run("after the end", func(t *testing.T) {
		compare(t, timeouts{}, func(p *play) {
			c := p.start("GET", nil)
			s := p.accept().head().say("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
			c.finish()
			c.cancel()
			s.reused()
		})
	})
	t.Run("while the server does not read a long head", func(t *testing.T) {
		compare(t, timeouts{}, func(p *play) {
			c := p.start("GET", nil, with("Long", strings.Repeat("a", 16<<20)))
			p.expect(p.accept().in, "GET")
			c.cancel()
			c.finish()
		})
	})
}

func TestUpgrade(t *testing.T) {
	compare(t, timeouts{}, func(p *play) {
		c := p.start("GET", nil, with("Connection", "Upgrade"), with("Upgrade", "chat"))
		s := p.accept().head().say("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: chat\r\n\r\nhello")
		c.head()
		chat := c.response.Body.(interface {
			io.ReadWriteCloser
			CloseWrite() error
		})
		p.expect(chat, "hello")
		io.WriteString(chat, "bye")
		chat.CloseWrite()
		p.expect(s.in, "bye")
		s.closed()
		s.say("last words").Close()
		c.rest()
	})
}

func TestInvalidRequests(t *testing.T) {
	compare(t, timeouts{}, func(p *play) {
		p.start("GET", nil, with("A", "b\r\nC: d")).finish()
		p.start("GET", nil, with("A b", "c")).finish()
		p.start("GET", nil, func(r *http.Request) { r.Method = "GET /" }).finish()
		p.warm() // the first connection
	})
}

func TestErrorsOfDial(t *testing.T) {
	refused := errors.New("refused")
	client := &Client{Dial: func(context.Context) (net.Conn, error) { return nil, refused }}
	if _, err := client.RoundTrip(httptest.NewRequest("GET", "/", nil)); err != refused {
		t.Errorf("got %v", err)
	}
}

// Callers share connections, and some give up. Nobody gets another's response, or fails by another's cancellation.
func TestManyCallers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, r.URL.Path, string(body))
	}))
	defer server.Close()
	client := &Client{Dial: dialer(server.Listener.Addr().String()), IdleTimeout: 5 * time.Millisecond}
	defer client.CloseIdleConnections()
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			for i := range 300 {
				ctx, cancel := context.WithCancel(t.Context())
				if i%5 == 0 {
					time.AfterFunc(rand.N(time.Millisecond), cancel)
				}
				path, body := fmt.Sprintf("/%d/%d", caller, i), strings.Repeat("x", []int{0, 10, 9000}[i%3])
				r, _ := http.NewRequestWithContext(ctx, "POST", server.URL+path, strings.NewReader(body))
				var got []byte
				response, err := client.RoundTrip(r)
				if err == nil {
					got, err = io.ReadAll(response.Body)
					response.Body.Close()
				}
				if err != nil && ctx.Err() == nil || err == nil && string(got) != path+body {
					t.Errorf("%s: got %.20q, %v", path, got, err)
				}
				cancel()
			}
		})
	}
	callers.Wait()
}
