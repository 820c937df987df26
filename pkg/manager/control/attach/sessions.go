package attach

import (
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// sessionKept is how long an unused session is remembered. Its next stream is recorded as a new one.
const sessionKept = time.Hour

// sessions remembers the tasks of sessions with several streams, by the session's ID.
type sessions struct {
	mu   sync.Mutex
	open map[string]*openSession
}

type openSession struct {
	key  string // who uses which task, and how
	task *api.OpenedTask
	used time.Time
}

func (s *sessions) get(id, key string, now time.Time) *api.OpenedTask {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.open[id]
	if found == nil || found.key != key || now.Sub(found.used) > sessionKept {
		return nil
	}
	found.used = now
	return found.task
}

func (s *sessions) put(id, key string, task *api.OpenedTask, now time.Time) {
	if id == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = make(map[string]*openSession)
	}
	maps.DeleteFunc(s.open, func(_ string, o *openSession) bool { return now.Sub(o.used) > sessionKept })
	s.open[id] = &openSession{key, task, now}
}

func (s *sessions) forget(id string) { s.forgetIf(id, func(api.TaskID) bool { return true }) }

// forgetIf forgets a session if its task is outdated.
func (s *sessions) forgetIf(id string, outdated func(api.TaskID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.open[id]; found != nil && outdated(found.task.ID) {
		delete(s.open, id)
	}
}
