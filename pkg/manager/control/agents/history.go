package agents

import (
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// history knows the ended tasks that only their own node sees. Most tasks of an older cluster were stopped by an
// update, and other nodes would copy and search them at each change.
//
// All nodes see the tasks that have ended by themselves, because they count a slot's failures in a row. For the same
// reason they see a stopped task that is younger than such a task: it shows that the row has ended.
type history struct {
	// firstExits returns each service's oldest task that has ended by itself.
	firstExits func() map[api.ServiceID]*api.Task
}

// newHistory reads the state only if a stopped task is asked for.
func newHistory(state func() *api.Snapshot) history {
	return history{sync.OnceValue(func() map[api.ServiceID]*api.Task {
		first := make(map[api.ServiceID]*api.Task)
		for _, t := range state().Tasks {
			if endedByItself(t) && (first[t.ServiceID] == nil || t.CompareAge(first[t.ServiceID]) < 0) {
				first[t.ServiceID] = t
			}
		}
		return first
	})}
}

func (h history) has(t *api.Task) bool {
	if !t.HasEnded() || t.Endpoint.State != api.EndpointGone || endedByItself(t) {
		return false
	}
	exit := h.firstExits()[t.ServiceID]
	return exit == nil || t.CompareAge(exit) < 0
}

func endedByItself(t *api.Task) bool {
	return t.Status.State == api.TaskComplete || t.Status.State == api.TaskFailed || t.Status.State == api.TaskRejected
}
