package attach

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The streams of a session lead to one task, for its own user and task only, while the session is used.
func TestSessions(t *testing.T) {
	var s sessions
	now, task := time.Now(), &api.OpenedTask{ID: "t1"}
	s.put("", "ada exec web", task, now)
	s.put("a", "ada cp web", task, now)
	for _, c := range []struct {
		id, key string
		after   time.Duration
		want    *api.OpenedTask
	}{
		{"", "ada exec web", 0, nil}, {"a", "eve cp web", 0, nil}, {"a", "ada cp web", sessionKept, task}, {"a", "ada cp web", 2 * sessionKept, task}, {"a", "ada cp web", 4 * sessionKept, nil},
	} {
		if got := s.get(c.id, c.key, now.Add(c.after)); got != c.want {
			t.Errorf("session %q of %q after %v: %v", c.id, c.key, c.after, got)
		}
	}
	s.put("b", "ada cp web", task, now)
	s.forget("b")
	if s.get("b", "ada cp web", now) != nil {
		t.Error("a forgotten session")
	}
}
