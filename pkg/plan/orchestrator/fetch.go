package orchestrator

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// With stop-first, an old task's node pulls the new image before the task stops: the successor
// usually runs there. All nodes start to pull at the start of the update.

// fetchAgain is the delay before a node retries a failed pull after the end of the update.
const fetchAgain = time.Minute

// fetched reports whether the new image allows an outdated task to stop. It asks the task's node to
// pull the image if that was not done yet. A failed pull counts as a failure of the update. After
// the update has ended, the node tries again.
func (p *planner) fetched(svc *api.Service, old *task) bool {
	spec := &svc.Spec.Task
	node := p.Snapshot.Nodes[old.NodeID]
	same := spec.Image == old.Spec.Image && spec.Pin.SameContent(old.Spec.Pin)
	if same || !isOutdated(svc, old) || node == nil || node.State != api.NodeReady || node.Info.EngineSilent {
		return true
	}
	round, ended := fetchRound(svc), !svc.Update.Running()
	if ended && old.Fetch != nil {
		round = max(round, old.Fetch.Round)
	}
	failed := old.Status.Fetched == round && old.Status.FetchError != ""
	if ended && failed && p.Now.Sub(time.Unix(0, round)) > fetchAgain {
		round = p.Now.UnixNano()
	}
	if old.Fetch == nil || old.Fetch.Round != round {
		e := old.edit()
		e.Fetch = &api.Fetch{Round: round, Image: spec.Image, Pin: spec.Pin, RegistryAuth: spec.RegistryAuth}
		if !failed {
			e.Note(p.Now, "the node pulls the new image "+spec.Image+" before this task stops")
		}
		return false
	}
	return old.Status.Fetched == round && !failed
}

// fetchRound identifies the pulls of an update. It changes when the update is resumed.
func fetchRound(svc *api.Service) int64 {
	if svc.Update == nil {
		return int64(svc.SpecVersion)
	}
	return svc.Update.Since.UnixNano()
}

// fetchFailure says when and why the update failed in a slot because the node did not get the new
// image. The old task keeps serving. Why is empty if there is no failure yet.
func (p *planner) fetchFailure(svc *api.Service, old *task) (at time.Time, why string) {
	f := old.Fetch
	if f == nil || f.Round != fetchRound(svc) || !isOutdated(svc, old) {
		return at, ""
	}
	switch due := svc.Update.Since.Add(svc.Spec.Deadline()); {
	case old.Status.Fetched == f.Round && old.Status.FetchError != "":
		return svc.Update.Since, fmt.Sprintf("%s keeps the old image: %s", p.called(old), old.Status.FetchError)
	case old.Status.Fetched != f.Round && !due.After(p.Now):
		return due, fmt.Sprintf("%s keeps the old image: its node did not get %s within %v", p.called(old), f.Image, svc.Spec.Deadline())
	}
	return at, ""
}
