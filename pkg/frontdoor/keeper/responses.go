package keeper

import (
	"maps"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// responsesAge is how long a task's total is kept after its last response. Readers ask far more often.
const responsesAge = time.Minute

// Responses returns the totals of the tasks that have responded lately, over all front doors of the node.
func (k *Keeper) Responses() []api.TaskResponses {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.responses.expire(time.Now())
	all := make([]api.TaskResponses, 0, len(k.responses))
	for task, total := range k.responses {
		all = append(all, api.TaskResponses{Responder: task, Responses: total.Responses})
	}
	return all
}

// responseTotals adds up the front doors' reports.
type responseTotals map[api.Responder]responseTotal

type responseTotal struct {
	api.Responses
	last time.Time
}

func (t responseTotals) add(report []api.TaskResponses, now time.Time) {
	for _, r := range report {
		t[r.Responder] = responseTotal{t[r.Responder].Plus(r.Responses), now}
	}
	t.expire(now)
}

func (t responseTotals) expire(now time.Time) {
	maps.DeleteFunc(t, func(_ api.Responder, total responseTotal) bool { return now.Sub(total.last) > responsesAge })
}
