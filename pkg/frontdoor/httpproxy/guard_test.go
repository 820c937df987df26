package httpproxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHeaders(t *testing.T) {
	route := api.HTTPRoute{
		RequestHeaders:  map[string]string{"x-env": "live", "Cookie": "", "host": "inner.example"},
		ResponseHeaders: map[string]string{"Strict-Transport-Security": "max-age=1", "Server": ""},
	}
	f := serve(t, route, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "secret/1.0")
		w.Header().Set("Strict-Transport-Security", "none")
		fmt.Fprintf(w, "%s %q %q", r.Host, r.Header["X-Env"], r.Header["Cookie"])
	})
	resp, body := f.do(t, "GET", "/", nil, "Cookie: a=b", "X-Env: forged")
	if body != `inner.example ["live"] []` {
		t.Errorf("request: %s", body)
	}
	if got := resp.Header; got.Get("Server") != "" || strings.Join(got["Strict-Transport-Security"], "|") != "max-age=1" {
		t.Errorf("answer: %v", got)
	}
}

func TestMaxBody(t *testing.T) {
	f := serve(t, api.HTTPRoute{MaxBody: 1000}, func(w http.ResponseWriter, r *http.Request) {
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})
	for _, test := range []struct{ size, status int }{{0, 200}, {1000, 200}, {1001, 413}, {1 << 20, 413}} {
		body := strings.Repeat("x", test.size)
		for name, reader := range map[string]io.Reader{"length": strings.NewReader(body), "chunked": io.MultiReader(strings.NewReader(body))} {
			resp, answer := f.do(t, "POST", "/", reader)
			if resp.StatusCode != test.status || test.status == 200 && answer != fmt.Sprint(test.size, nil) {
				t.Errorf("%d bytes, %s: %d %q", test.size, name, resp.StatusCode, answer)
			}
		}
	}
}

// Upgraded connections and streams pass through everything that a route can ask for.
func TestGuardedStreams(t *testing.T) {
	decider := httptest.NewServer(named("yes"))
	defer decider.Close()
	f := serve(t, api.HTTPRoute{
		Auth: "people", ForwardAuth: &api.ForwardAuth{URL: decider.URL}, Sticky: true, Compress: true, MaxBody: 100,
		RequestHeaders: map[string]string{"X-Env": "live"}, ResponseHeaders: map[string]string{"X-Served": "yes"},
	}, func(w http.ResponseWriter, r *http.Request) {
		from, to := io.Reader(r.Body), io.Writer(w)
		if r.Header.Get("Upgrade") != "" {
			conn, buffered, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+r.Header.Get("Upgrade")+"\r\n\r\n")
			from, to = buffered, conn
		} else {
			_ = http.NewResponseController(w).EnableFullDuplex()
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Trailer", "Grpc-Status")
			defer w.Header().Set("Grpc-Status", "0")
		}
		for lines := bufio.NewScanner(from); lines.Scan(); {
			fmt.Fprintln(to, "echo", lines.Text())
			if flusher, ok := to.(http.Flusher); ok {
				flusher.Flush()
			}
		}
	})
	f.SetSecrets(&api.DoorSecrets{Update: true, Users: map[string][]byte{"people": []byte(htpasswdLines)}})

	talk := func(resp *http.Response, to io.Writer) {
		t.Helper()
		if got := resp.Header; got.Get("Set-Cookie") == "" || got.Get("Content-Encoding") != "" {
			t.Errorf("headers %v", got)
		}
		lines := bufio.NewScanner(resp.Body)
		for _, word := range []string{"one", "two"} {
			fmt.Fprintln(to, word)
			if !lines.Scan() || lines.Text() != "echo "+word {
				t.Fatalf("%s: got %q, %v", word, lines.Text(), lines.Err())
			}
		}
	}
	r := must(http.NewRequestWithContext(t.Context(), "GET", "http://example.com/", nil))
	r.SetBasicAuth("sha1", "secret")
	r.Header.Set("Accept-Encoding", "gzip")
	r.Header.Set("Connection", "keep-alive, Upgrade")
	r.Header.Set("Upgrade", "websocket")
	resp, err := f.client().Transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	upgraded, ok := resp.Body.(io.ReadWriteCloser)
	if !ok {
		t.Fatalf("no upgrade: %v", resp)
	}
	talk(resp, upgraded)
	upgraded.Close()

	body, words := io.Pipe()
	r = must(http.NewRequestWithContext(t.Context(), "POST", "https://example.com/", body))
	r.SetBasicAuth("sha1", "secret")
	r.Header.Set("Accept-Encoding", "gzip")
	go fmt.Fprintln(words, "zero") // the task's server answers only after the first bytes
	if resp, err = f.client().Do(r); err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.Header.Get("X-Served") != "yes" {
		t.Errorf("headers %v", resp.Header)
	}
	if first := make([]byte, len("echo zero\n")); must(io.ReadFull(resp.Body, first)) == 0 || string(first) != "echo zero\n" {
		t.Errorf("got %q", first)
	}
	talk(resp, words)
	words.Close()
	if rest := bodyOf(t, resp); rest != "" || resp.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("the end: %q, %v", rest, resp.Trailer)
	}
}
