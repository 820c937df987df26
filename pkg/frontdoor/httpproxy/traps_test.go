package httpproxy

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// speak sends text on a connection of its own, and returns the statuses of all answers. The front door must
// then close the connection.
func speak(t *testing.T, conn net.Conn, text string) []int {
	t.Helper()
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	go func() { _, _ = io.WriteString(conn, text) }() // the front door may close first
	var all []int
	for r := bufio.NewReader(conn); ; {
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the connection stays open")
			}
			return all
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		all = append(all, resp.StatusCode)
	}
}

// What proxies and servers understand in different ways either is refused, or reaches the task in one way.
func TestTraps(t *testing.T) {
	var mu sync.Mutex
	var seen []string
	web := task(t, "t1", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		line := fmt.Sprintf("%s %s%s %q", r.Method, r.Host, r.RequestURI, body)
		for _, name := range []string{"Connection", "Upgrade", "Http2-Settings", "X-Real-Ip", "X-Forwarded-For", "Folded", "Remote-User", "Transfer-Encoding"} {
			if values := r.Header[name]; values != nil {
				line += fmt.Sprintf(" %s=%s", name, strings.Join(values, "|"))
			}
		}
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, line)
	})
	f := start(t)
	plan := planFor(web)
	plan.Routes[0].Plain = true
	plan.Routes = append(plan.Routes,
		api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "two.example", Port: 80, Plain: true}, Service: "web"},
		api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "two.example", Path: "/admin", Port: 80, Plain: true, Auth: "staff"}, Service: "web"},
	)
	f.apply(plan)

	const client = " X-Real-Ip=127.0.0.1 X-Forwarded-For=127.0.0.1"
	for _, test := range []struct {
		name, sent string
		statuses   []int
		seen       []string
	}{
		{"Content-Length and Transfer-Encoding", "POST / HTTP/1.1\nHost: example.com\nContent-Length: 6\nTransfer-Encoding: chunked\n\n0\n\nGET /smuggled HTTP/1.1\nHost: example.com\n\n",
			[]int{200}, []string{`POST example.com/ ""` + client}},
		{"two lengths", "POST / HTTP/1.1\nHost: example.com\nContent-Length: 5\nContent-Length: 6\n\nhello!", []int{400}, nil},
		{"a list of lengths", "POST / HTTP/1.1\nHost: example.com\nContent-Length: 5, 6\n\nhello!", []int{400}, nil},
		{"a signed length", "POST / HTTP/1.1\nHost: example.com\nContent-Length: +5\n\nhello", []int{400}, nil},
		{"unknown encoding", "POST / HTTP/1.1\nHost: example.com\nTransfer-Encoding: xchunked\n\n0\n\n", []int{501}, nil},
		{"encoding twice", "POST / HTTP/1.1\nHost: example.com\nTransfer-Encoding: chunked\nTransfer-Encoding: identity\n\n0\n\n", []int{501}, nil},
		{"encoding with HTTP/1.0", "POST / HTTP/1.0\nHost: example.com\nTransfer-Encoding: chunked\n\n0\n\n", []int{200}, []string{`POST example.com/ ""` + client}},
		{"folded line", "GET / HTTP/1.1\nHost: example.com\nFolded: a\n Transfer-Encoding: chunked\nConnection: close\n\n",
			[]int{200}, []string{`GET example.com/ ""` + client + " Folded=a Transfer-Encoding: chunked"}},
		{"folded first line", "GET / HTTP/1.1\n Host: example.com\nHost: example.com\n\n", []int{400}, nil},
		{"space before the colon", "POST / HTTP/1.1\nHost: example.com\nTransfer-Encoding : chunked\nContent-Length: 5\n\nhello", []int{400}, nil},
		{"two hosts", "GET / HTTP/1.1\nHost: example.com\nHost: two.example\n\n", []int{400}, nil},
		{"no host", "GET / HTTP/1.1\nConnection: close\n\n", []int{400}, nil},
		{"absolute form", "GET http://example.com/a HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{200}, []string{`GET example.com/a ""` + client}},
		{"tunnel", "CONNECT example.com:80 HTTP/1.1\nHost: example.com\nConnection: close\n\n", []int{400}, nil},
		{"h2c", "GET / HTTP/1.1\nHost: example.com\nConnection: Upgrade, HTTP2-Settings\nUpgrade: h2c\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\n\n" +
			"GET /next HTTP/1.1\nHost: example.com\nConnection: close\n\n", []int{200, 200}, []string{`GET example.com/ ""` + client, `GET example.com/next ""` + client}},
		{"encoded slash", "GET /x%2fadmin HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{200}, []string{`GET two.example/x%2fadmin ""` + client}},
		{"encoded slash to another route", "GET /%2fadmin HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{400}, nil},
		{"dots to another route", "GET /x/../admin HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{400}, nil},
		{"encoded dots to another route", "GET /x/%2e%2e/admin HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{400}, nil},
		{"password", "GET /%61dmin HTTP/1.1\nHost: two.example\nConnection: close\n\n", []int{503}, nil}, // its secret is missing
		{"forged address", "GET / HTTP/1.1\nHost: example.com\nX-Forwarded-For: 192.0.2.1\nX-Real-IP: 192.0.2.1\nForwarded: for=192.0.2.1\nConnection: close\n\n",
			[]int{200}, []string{`GET example.com/ ""` + client}},
		{"headers that Connection names", "GET / HTTP/1.1\nHost: example.com\nConnection: close, X-Forwarded-For, X-Real-IP, Folded\nFolded: 1\n\n",
			[]int{200}, []string{`GET example.com/ ""` + client}},
		{"huge headers", "GET / HTTP/1.1\nHost: example.com\nFolded: " + strings.Repeat("x", 2<<20) + "\n\n", []int{431}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			conn, err := f.dial(t.Context(), "tcp", "example.com:80")
			if err != nil {
				t.Fatal(err)
			}
			seen = nil
			if got := speak(t, conn, strings.ReplaceAll(test.sent, "\n", "\r\n")); !slices.Equal(got, test.statuses) {
				t.Errorf("statuses %d, want %d", got, test.statuses)
			}
			mu.Lock()
			defer mu.Unlock()
			if diff := cmp.Diff(test.seen, seen); diff != "" {
				t.Errorf("what reached the task (-want +got):\n%s", diff)
			}
		})
	}
}

// Browsers use a connection for all names of its certificate, and may try others.
func TestMisdirected(t *testing.T) {
	f := start(t, task(t, "t1", named("web")))
	plan := planFor()
	plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "other.example", Port: 80}, Service: "web"})
	f.apply(plan)
	for host, want := range map[string]int{"example.com": 503, "other.example": 421} {
		conn, err := tls.Dial("tcp", f.cfg.HTTPS.Addr().String(), &tls.Config{ServerName: "example.com", RootCAs: f.roots})
		if err != nil {
			t.Fatal(err)
		}
		if got := speak(t, conn, "GET / HTTP/1.1\r\nHost: "+host+"\r\nConnection: close\r\n\r\n"); !slices.Equal(got, []int{want}) {
			t.Errorf("%s: %d, want %d", host, got, want)
		}
	}
}

// Clients that send nothing, or the head of a request byte by byte, occupy no connection for long.
func TestSlowClients(t *testing.T) {
	f := prepare(t, Config{}, task(t, "t1", named("web")))
	f.limits.head = 300 * time.Millisecond
	f.run()
	for _, test := range []struct{ name, url, sent string }{
		{"nothing", "example.com:80", ""}, {"head", "example.com:80", "GET / HTTP/1.1\r\nHost: example.com\r\nX: "}, {"no handshake", "example.com:443", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			conn, err := f.dial(t.Context(), "tcp", test.url)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, test.sent)
			_ = conn.SetReadDeadline(time.Now().Add(patience))
			for err = error(nil); err == nil; _, err = conn.Read(make([]byte, 1000)) {
				if test.sent != "" {
					_, _ = io.WriteString(conn, "x")
				}
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the connection stays open")
			}
		})
	}
}
