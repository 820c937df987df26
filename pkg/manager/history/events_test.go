package history

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func event(at time.Duration, kind api.Kind, what string) api.ClusterEvent {
	return api.ClusterEvent{At: t0.Add(at), Kind: kind, Name: "web", What: what, Why: "two\nlines"}
}

func add(t *testing.T, dir string, events ...api.ClusterEvent) {
	t.Helper()
	if err := NewEvents(dir).Add(events); err != nil {
		t.Fatal(err)
	}
}

// Events are kept for a week, except routine ones. A crash costs the line that was being written.
func TestEvents(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "history")
	want := []api.ClusterEvent{event(0, api.KindService, "updated"), event(1, api.KindTask, "failed"), event(3, api.KindNode, "down")}
	add(t, dir, event(-8*24*time.Hour, api.KindNode, "joined"), want[0], event(0, api.KindTask, "running"), event(0, api.KindTask, "shutdown"),
		want[1], event(2, api.KindNode, "paused"))
	file := filepath.Join(dir, otherEvents)
	if err := os.Truncate(file, sizes(t, dir)[file]-9); err != nil {
		t.Fatal(err)
	}
	add(t, dir, want[2], event(time.Hour, api.KindNode, "from a wrong clock"))
	if diff := cmp.Diff(want, NewEvents(dir).Read(t0.Add(time.Minute))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A crash loop displaces the oldest events of tasks, and no others.
func TestManyEvents(t *testing.T) {
	dir := t.TempDir()
	updated, crash := event(0, api.KindService, "updated"), event(1, api.KindTask, "failed")
	crash.Why = strings.Repeat("x", 10000)
	last := event(2, api.KindTask, "rejected")
	add(t, dir, slices.Concat([]api.ClusterEvent{updated}, slices.Repeat([]api.ClusterEvent{crash}, 500), []api.ClusterEvent{last})...)
	if got := NewEvents(dir).Read(t0.Add(time.Minute)); len(got) < 100 || len(got) > 210 || got[0] != updated || got[len(got)-1] != last {
		t.Errorf("%d events are kept, from %q to %q", len(got), got[0].What, got[len(got)-1].What)
	}
	for file, size := range sizes(t, dir) {
		if size > maxEventsSize {
			t.Errorf("%s has %d bytes", file, size)
		}
	}
}
