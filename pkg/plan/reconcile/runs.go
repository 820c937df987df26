package reconcile

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// runKept is how long the task of `orch run` stays after its end. The manager that its user is
	// connected to removes it at once; the leader does so if that manager has failed.
	runKept = time.Minute
	// runUnused limits the time until its start.
	runUnused = time.Hour
)

// endedRuns deletes the services of `orch run` that nobody waits for any more.
func endedRuns(snap *api.Snapshot, now time.Time) []api.Change {
	attended := map[api.TaskID]*api.Task{}
	for id, t := range snap.Tasks {
		if t.Spec.Attended != nil {
			attended[id] = t
		}
	}
	var changes []api.Change
	for _, t := range api.Sorted(attended) {
		svc := snap.Services[t.ServiceID]
		if svc == nil {
			continue
		}
		ended := !t.IsLive() && !t.EndedAt.IsZero() && now.Sub(t.EndedAt) > runKept
		unused := t.AwaitsStart() && now.Sub(t.CreatedAt) > runUnused
		if ended || unused {
			changes = append(changes, api.Change{Service: svc, Delete: true})
		}
	}
	return changes
}
