package httpproxy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestForwardAuth(t *testing.T) {
	var asked http.Header
	decider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = r.Header.Clone()
		asked.Set("Question", r.Method+" "+r.URL.String())
		if r.Header.Get("Cookie") != "session=ann" {
			w.Header().Set("Location", "https://login.example.com/?back="+r.Header.Get("X-Forwarded-Uri"))
			w.Header().Set("Set-Cookie", "state=1")
			w.WriteHeader(http.StatusFound)
			io.WriteString(w, "log in first")
			return
		}
		w.Header().Set("Remote-User", "ann")
		w.Header().Set("Other", "not asked for")
	}))
	defer decider.Close()
	route := api.HTTPRoute{ForwardAuth: &api.ForwardAuth{URL: decider.URL + "/verify?x=1", Headers: []string{"remote-user", "Remote-Groups"}}}
	f := serve(t, route, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %q %q %q %q", body, r.Header["Remote-User"], r.Header["Remote-Groups"], r.Header["Remote_groups"], r.Header["Other"])
	})

	forged := []string{
		"Remote-User: root", "Remote-Groups: admins", "Remote_Groups: admins", "X-Forwarded-Uri: /public",
		"X_Forwarded_Method: GET", "Expect: 100-continue", "Connection: Remote-User, Secret", "Secret: x", "Authorization: Bearer t", "User-Agent: test",
	}
	resp, body := f.do(t, "POST", "/a%2fb?c=d", strings.NewReader("upload"), forged...)
	if resp.StatusCode != 302 || resp.Header.Get("Location") != "https://login.example.com/?back=/a%2fb?c=d" ||
		resp.Header.Get("Set-Cookie") != "state=1" || body != "log in first" {
		t.Errorf("refused: %d %v %q", resp.StatusCode, resp.Header, body)
	}
	want := http.Header{
		"Question": {"GET /verify?x=1"}, "Authorization": {"Bearer t"}, "User-Agent": {"test"}, "Cdn-Loop": {"orch-http"},
		"Remote-Groups": {"admins"}, "Remote_groups": {"admins"}, // what these mean is the server's business
		"X-Forwarded-Method": {"POST"}, "X-Forwarded-Uri": {"/a%2fb?c=d"}, "X-Forwarded-Proto": {"http"},
		"X-Forwarded-Host": {"example.com"}, "X-Forwarded-For": {"127.0.0.1"}, "X-Real-Ip": {"127.0.0.1"},
	}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Errorf("what the server was asked (-want +got):\n%s", diff)
	}

	resp, body = f.do(t, "POST", "/", strings.NewReader("upload"), append(forged, "Cookie: session=ann")...)
	if resp.StatusCode != 200 || body != `upload ["ann"] [] [] []` {
		t.Errorf("accepted: %d %s", resp.StatusCode, body)
	}

	if resp, _ := f.do(t, "GET", "/", nil, "Cdn-Loop: orch-http"); resp.StatusCode != http.StatusLoopDetected {
		t.Errorf("loop: %d", resp.StatusCode)
	}
	asked = nil
	for _, path := range []string{"/public/../admin", "/public/%2e%2E/admin", "/public%2f..%2fadmin", "/public/..;/admin"} {
		if resp, _ := f.do(t, "GET", path, nil, "Cookie: session=ann"); resp.StatusCode != 400 || asked != nil {
			t.Errorf("%s: %d, asked %v", path, resp.StatusCode, asked)
		}
	}
	decider.Close()
	for range 2 {
		if resp, body = f.do(t, "GET", "/", nil, "Cookie: session=ann"); resp.StatusCode != 502 {
			t.Errorf("without the server: %d %s", resp.StatusCode, body)
		}
	}
	if log := f.log.String(); strings.Count(log, "does not answer") != 1 {
		t.Errorf("log:\n%s", log)
	}
}

func TestInvalidStatusIsABadGateway(t *testing.T) {
	odd := func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			io.WriteString(conn, "HTTP/1.1 042 Odd\r\n\r\n")
			conn.Close()
		}
	}
	decider := httptest.NewServer(http.HandlerFunc(odd))
	defer decider.Close()
	for from, route := range map[string]api.HTTPRoute{"a task": {}, "forward_auth": {ForwardAuth: &api.ForwardAuth{URL: decider.URL}}} {
		if resp, body := serve(t, route, odd).do(t, "GET", "/", nil); resp.StatusCode != http.StatusBadGateway {
			t.Errorf("from %s: %d %s", from, resp.StatusCode, body)
		}
	}
}
