package httpproxy

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// idleTakes is the number of takes in a row without a response after which a task's counters are removed.
const idleTakes = 600

// responses counts the responses of each task since the last take. Its zero value is ready.
type responses struct {
	tasks sync.Map // api.Responder -> *responseCounters
}

// responseCounters has each response in exactly one counter. So a take during a request cannot find the response
// without its error, which would understate the share of errors.
type responseCounters struct {
	errors, others [api.TimeBuckets]atomic.Uint64 // with a 5xx status, and without
	refused        atomic.Uint64
	idle           int // takes; only take uses it
}

func (r *responses) of(task api.Responder) *responseCounters {
	found, ok := r.tasks.Load(task)
	if !ok {
		found, _ = r.tasks.LoadOrStore(task, &responseCounters{})
	}
	return found.(*responseCounters)
}

// count adds a response.
func (r *responses) count(task api.Responder, status int, took time.Duration) {
	c := r.of(task)
	times := &c.others
	if status/100 == 5 {
		times = &c.errors
	}
	times[api.BucketOf(took)].Add(1)
}

// take returns the counts, sorted, and starts them again from zero. Calls must not overlap.
func (r *responses) take() (taken []api.TaskResponses) {
	for key, value := range r.tasks.Range {
		c := value.(*responseCounters)
		if got := c.take(); len(got.Times) > 0 || got.Refused > 0 {
			taken, c.idle = append(taken, api.TaskResponses{Responder: key.(api.Responder), Responses: got}), 0
		} else if c.idle++; c.idle >= idleTakes {
			r.tasks.Delete(key)
		}
	}
	slices.SortFunc(taken, func(a, b api.TaskResponses) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Task, b.Task))
	})
	return taken
}

func (c *responseCounters) take() api.Responses {
	got := api.Responses{Refused: c.refused.Swap(0)}
	for b := range api.TimeBuckets {
		if c.errors[b].Load() == 0 && c.others[b].Load() == 0 {
			continue
		}
		if got.Times == nil {
			got.Times = make(map[api.TimeBucket]uint64)
		}
		failed := c.errors[b].Swap(0)
		got.Errors += failed
		got.Times[api.TimeBucket(b)] = failed + c.others[b].Swap(0)
	}
	return got
}
