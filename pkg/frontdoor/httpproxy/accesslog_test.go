package httpproxy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAccessLine(t *testing.T) {
	full := api.DoorRequest{
		Time: time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC), Service: "blog_web", Task: "t1", Client: "2001:db8::1", Host: "blog.example.com",
		Method: "GET", Path: "/a%2fb", Protocol: "HTTP/2.0", Status: 200, Bytes: 12, Duration: 0.25,
		UserAgent: "x\",\"status\":500}\n{\x00\x7f<é>\\", Referer: "https://example.com/",
	}
	for _, want := range []api.DoorRequest{full, {}} {
		var out bytes.Buffer
		l := newAccessLog(&out, slog.New(slog.DiscardHandler))
		l.add(&want)
		l.close()
		line := bytes.TrimSuffix(out.Bytes(), []byte("\n"))
		if bytes.Contains(line, []byte("\n")) {
			t.Errorf("several lines: %s", line)
		}
		var got api.DoorRequest
		if err := json.Unmarshal(line, &got); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

// The line has every field of api.DoorRequest, also one that is added later, with any byte in it.
func TestAccessLineIsThatOfEncodingJSON(t *testing.T) {
	for c := range 256 {
		r := api.DoorRequest{Time: time.UnixMilli(int64(c)).UTC(), Status: c, Bytes: int64(c) << 32, Duration: float64(c*c*c) / 1e6}
		for field, value := range reflect.ValueOf(&r).Elem().Fields() {
			if value.Kind() == reflect.String {
				value.SetString(field.Name + string([]byte{byte(c)}))
			} else if c > 0 && value.IsZero() {
				t.Fatalf("the test does not set %s", field.Name)
			}
		}
		for _, r := range []api.DoorRequest{r, {}} {
			if got, want := string(appendLine(nil, &r)), string(must(json.Marshal(r)))+"\n"; got != want {
				t.Fatalf("got  %swant %s", got, want)
			}
		}
	}
}

// slowReader takes a write when the test reads it.
type slowReader chan string

func (r slowReader) Write(b []byte) (int, error) {
	r <- string(b)
	return len(b), nil
}

func TestAccessLogWaitsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, log := make(slowReader), &lockedBuffer{}
		l := newAccessLog(reader, slog.New(slog.NewTextHandler(log, nil)))
		add := func(status int) { l.add(&api.DoorRequest{Status: status}) }
		start := time.Now()
		add(1)
		add(2)
		if got := <-reader; strings.Count(got, "\n") != 2 || time.Since(start) != accessDelay {
			t.Errorf("after %v: %s", time.Since(start), got)
		}

		add(0)
		time.Sleep(accessDelay)
		synctest.Wait() // now this line waits for the reader
		start = time.Now()
		all := 1
		for ; all < 2*accessPending/100; all++ {
			add(all)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("requests waited for %v", took)
		}
		written := 0
		go l.close()
		for range 2 {
			written += strings.Count(<-reader, "\n")
		}
		synctest.Wait()
		if want := fmt.Sprintf("lines=%d", all-written); written == all || !strings.Contains(log.String(), want) {
			t.Errorf("%d lines of %d written, want %s in the log:\n%s", written, all, want, log)
		}

		add(1)
		start = time.Now()
		l.close()
		if took := time.Since(start); took != accessClose {
			t.Errorf("the end waits %v for a reader that hangs", took)
		}
		<-reader
	})
}

func BenchmarkAccessLog(b *testing.B) {
	l := newAccessLog(io.Discard, slog.New(slog.DiscardHandler))
	r := api.DoorRequest{
		Time: time.Now(), Service: "blog_web", Task: "t1", Client: "2001:db8::1", Host: "blog.example.com", Method: "GET", Path: "/index.html",
		Protocol: "HTTP/2.0", Status: 200, Bytes: 12, Duration: 0.25, UserAgent: "Mozilla/5.0 (X11; Linux x86_64; rv:150.0) Gecko/20100101 Firefox/150.0",
	}
	b.ReportAllocs()
	for b.Loop() {
		l.add(&r)
	}
}
