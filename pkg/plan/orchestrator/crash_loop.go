package orchestrator

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// loopFailures failed tasks in a row within loopWindow make a crash loop.
	loopFailures = 3
	loopWindow   = 15 * time.Minute
	// loopCalm is the shortest time without a failure that ends a crash loop.
	loopCalm = time.Minute
)

// CrashLoops counts the slots of a service that are in a crash loop: their last three ended tasks
// failed, all within 15 minutes. A loop is over when no task has failed for as long as those three
// took together, and for at least a minute. Failures before an update was resumed do not count.
func CrashLoops(svc *api.Service, tasks []*api.Task, now time.Time) int {
	loops := 0
	for _, s := range bySlot(tasks) {
		if s.loops(svc, now) {
			loops++
		}
	}
	return loops
}

func (s *slot) loops(svc *api.Service, now time.Time) bool {
	ended := s.ended()
	if len(ended) < loopFailures {
		return false
	}
	last := ended[:loopFailures]
	resumed := svc.Update != nil && last[loopFailures-1].EndedAt.Before(svc.Update.Since) && !svc.Update.Since.After(now)
	if resumed || slices.ContainsFunc(last, func(t *task) bool { return !failed(svc, t) }) {
		return false
	}
	took := last[0].EndedAt.Sub(last[loopFailures-1].CreatedAt)
	return took <= loopWindow && now.Sub(last[0].EndedAt) <= max(took, loopCalm)
}
