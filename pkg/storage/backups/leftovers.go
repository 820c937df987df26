package backups

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// leftovers decides when the scratch volume and the loader of a test restore may go. A test without a job on this
// leader may be one that its client or the schedule is about to resume. Its zero value is ready for use.
type leftovers struct {
	mu    sync.Mutex
	tests map[string]leftover // by the ID in the scratch volume's name
}

type leftover struct {
	owner string    // of the test's orders
	due   time.Time // when it may go
}

// note says when the leftovers of a test may go.
func (l *leftovers) note(id, owner string, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tests == nil {
		l.tests = map[string]leftover{}
	}
	maps.DeleteFunc(l.tests, func(_ string, old leftover) bool { return time.Since(old.due) > time.Hour })
	l.tests[id] = leftover{owner, due}
}

// forget is for the start of a term: another leader may have resumed the tests since.
func (l *leftovers) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.tests)
}

// release lets the leftovers of an owner's tests go at once.
func (l *leftovers) release(owner string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, test := range l.tests {
		if strings.HasPrefix(test.owner, owner) { // a repeated test has a longer owner
			l.tests[id] = leftover{test.owner, time.Now()}
		}
	}
}

// due reports whether the leftovers of a test may go. An unknown test gets as long as its order would.
func (l *leftovers) due(id string) bool {
	l.mu.Lock()
	test, known := l.tests[id]
	l.mu.Unlock()
	if !known {
		l.note(id, "", time.Now().Add(work.Abandoned))
	}
	return known && !time.Now().Before(test.due)
}
