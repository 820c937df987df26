package httpproxy

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAccessLog(t *testing.T) {
	lines := &lockedBuffer{}
	f := prepare(t, Config{AccessLog: lines}, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			w.Header().Set("Content-Length", "100")
			io.WriteString(w, "part")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusTeapot)
		fmt.Fprint(w, "tea")
	}))
	f.run()
	client := f.client()
	begin := time.Now()
	r := must(http.NewRequestWithContext(t.Context(), "GET", "https://ann:hunter2@example.com/a%2fb?token=hunter2", nil))
	r.Header.Set("User-Agent", "Test\t\"1\"")
	r.Header.Set("Referer", "https://other.example/?token=hunter2")
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	bodyOf(t, resp)
	if resp, err := client.Get("https://example.com/broken"); err == nil {
		if _, err = io.ReadAll(resp.Body); err == nil {
			t.Error("a broken answer looks complete")
		}
	}
	get(t, client, "http://unknown.example/")
	client.CloseIdleConnections()
	f.stop()
	f.wait()

	if strings.Contains(lines.String(), "hunter2") {
		t.Errorf("the log has passwords:\n%s", lines)
	}
	var got []api.DoorRequest
	for line := range strings.Lines(lines.String()) {
		var r api.DoorRequest
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		if r.Duration <= 0 || r.Duration > time.Since(begin).Seconds() || time.Since(r.Time) > time.Since(begin)+time.Millisecond {
			t.Errorf("time: %s", line)
		}
		got = append(got, r)
	}
	want := []api.DoorRequest{
		{Service: "web", Task: "t1", Client: "127.0.0.1", Host: "example.com", Method: "GET", Path: "/a%2fb", Protocol: "HTTP/2.0", Status: 418, Bytes: 3,
			UserAgent: "Test\t\"1\"", Referer: "https://other.example/"},
		{Service: "web", Task: "t1", Client: "127.0.0.1", Host: "example.com", Method: "GET", Path: "/broken", Protocol: "HTTP/2.0", Status: 200, Bytes: 4, UserAgent: "Go-http-client/2.0", Error: "task t1 broke off its answer: unexpected EOF"},
		{Client: "127.0.0.1", Host: "unknown.example", Method: "GET", Path: "/", Protocol: "HTTP/1.1", Status: 404, Bytes: 58, UserAgent: "Go-http-client/1.1"},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(api.DoorRequest{}, "Time", "Duration")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	var uses []string
	for _, u := range f.Stats().Services {
		uses = append(uses, u.Service+" "+u.Class)
	}
	if diff := cmp.Diff([]string{" 4xx", "web 2xx", "web 4xx"}, uses); diff != "" {
		t.Errorf("counted (-want +got):\n%s", diff)
	}
}
