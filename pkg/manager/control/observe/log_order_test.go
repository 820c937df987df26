package observe

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// ordered runs sources, and returns their texts in the order in which they were sent.
func ordered(sources ...func(*logFeed)) (sent []string) {
	o := newLogOrder(func(chunk *api.LogChunk) error { sent = append(sent, string(chunk.Data)); return nil })
	defer o.timer.Stop()
	var feeds []*logFeed
	for range sources {
		feeds = append(feeds, o.join())
	}
	done := make(chan struct{})
	for i, source := range sources {
		go func() {
			source(feeds[i])
			_ = feeds[i].current(nil)
			done <- struct{}{}
		}()
	}
	for range sources {
		<-done
	}
	return sent
}

func chunkAt(second int64, text string) *api.LogChunk {
	return &api.LogChunk{At: time.Unix(second, 0), Data: []byte(text)}
}

// Output is sent in the order of its times, whoever sends first.
func TestLogsInTimeOrder(t *testing.T) {
	says := func(delay time.Duration, chunks ...*api.LogChunk) func(*logFeed) {
		return func(f *logFeed) {
			for _, chunk := range chunks {
				time.Sleep(delay)
				_ = f.say(chunk)
			}
		}
	}
	for _, tt := range []struct {
		name    string
		sources []func(*logFeed)
		want    []string
	}{
		{"slow and fast", []func(*logFeed){
			says(time.Second, chunkAt(1, "a1"), chunkAt(4, "a4"), chunkAt(5, "a5")),
			says(0, chunkAt(2, "b2"), chunkAt(3, "b3"), chunkAt(6, "b6")),
			says(time.Millisecond),
		}, []string{"a1", "b2", "b3", "a4", "a5", "b6"}},
		{"without times", []func(*logFeed){
			says(2*time.Second, &api.LogChunk{Data: []byte("old 1")}, &api.LogChunk{Data: []byte("old 2")}),
			says(time.Millisecond, chunkAt(2, "b2"), chunkAt(3, "b3")),
		}, []string{"old 1", "old 2", "b2", "b3"}},
		{"one hangs", []func(*logFeed){
			says(time.Minute, chunkAt(1, "a1"), chunkAt(2, "a2")),
			says(0, chunkAt(2, "b2"), chunkAt(3, "b3")),
		}, []string{"b2", "b3", "a1", "a2"}},
		{"one is quiet now", []func(*logFeed){
			func(f *logFeed) {
				_ = f.current(chunkAt(1, "a1"))
				time.Sleep(time.Hour)
				_ = f.current(chunkAt(9, "a9"))
			},
			says(time.Second, chunkAt(2, "b2"), chunkAt(3, "b3")),
		}, []string{"a1", "b2", "b3", "a9"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if diff := cmp.Diff(tt.want, ordered(tt.sources...)); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
			})
		})
	}
}

// A slow reader is no reason to stop waiting for a source.
func TestLogsForASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []string
		o := newLogOrder(func(chunk *api.LogChunk) error {
			time.Sleep(2 * orderPatience)
			sent = append(sent, string(chunk.Data))
			return nil
		})
		defer o.timer.Stop()
		a, b := o.join(), o.join()
		go func() {
			_ = a.say(chunkAt(1, "a1"))
			time.Sleep(orderPatience / 2)
			_ = a.current(chunkAt(3, "a3"))
		}()
		_ = b.say(chunkAt(2, "b2"))
		_ = b.current(chunkAt(4, "b4"))
		if diff := cmp.Diff([]string{"a1", "b2", "a3", "b4"}, sent); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// After an error, all sources return it, and nothing more is sent.
func TestLogsWithoutReader(t *testing.T) {
	gone, calls := errors.New("gone"), 0
	o := newLogOrder(func(*api.LogChunk) error { calls++; return gone })
	defer o.timer.Stop()
	a, b := o.join(), o.join()
	failed := make(chan error)
	go func() { failed <- a.current(chunkAt(1, "a")) }()
	if err := b.current(chunkAt(2, "b")); !errors.Is(err, gone) {
		t.Errorf("b: %v", err)
	}
	if err := <-failed; !errors.Is(err, gone) || calls != 1 {
		t.Errorf("a: %v after %d calls", err, calls)
	}
}
