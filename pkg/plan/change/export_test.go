package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Rehearsed is the result of a plan's rehearsal.
type Rehearsed struct {
	api.Consequences
	// Events has the steps, and Ends the last states of new and waiting tasks. Both also have the services that
	// the consequences leave out.
	Events, Ends []string
}

// RehearseBoth rehearses a plan as a deploy does, and then with the whole state.
func (p *Plan) RehearseBoth() (part, whole Rehearsed, bystanders int) {
	r := p.rehearse()
	if r.part != nil {
		bystanders = len(r.part.bystanders.Services)
	}
	return p.summary(r), p.summary(rehearse(p.in, p.Changes)), bystanders
}

func (p *Plan) summary(r *rehearsal) (result Rehearsed) {
	for _, e := range r.events {
		result.Events = append(result.Events, fmt.Sprintf("%s %s on %s: %s", e.verb, e.task.Name(), e.task.NodeID, e.task.Reason))
	}
	for _, t := range r.snap.Tasks {
		if t.Status.State == api.TaskPending || p.in.Snapshot.Tasks[t.ID] == nil {
			result.Ends = append(result.Ends, fmt.Sprintf("%s is %s on %q: %s", t.Name(), t.Status.State, t.NodeID, t.Reason))
		}
	}
	slices.Sort(result.Events)
	slices.Sort(result.Ends)
	result.Consequences = p.consequencesOf(r)
	return result
}

// asCluster returns a rehearsal that stands for a real cluster. So its tasks have IDs that no later rehearsal uses.
func asCluster(in Input, changes []api.Change) *rehearsal {
	r := newRehearsal(in, changes)
	r.tasks = 1000 * int(r.snap.Index)
	return r
}

// Finish returns the input after changes, and all that follows from them.
func Finish(in Input, changes []api.Change) Input {
	r := asCluster(in, changes)
	r.run()
	in.Snapshot, in.Now = r.snap, r.now
	return in
}

// Advance returns the input after changes and a few rounds of a rehearsal.
func Advance(in Input, changes []api.Change, rounds int) Input {
	r := asCluster(in, changes)
	for round := range rounds {
		r.lead()
		r.obey(round)
	}
	in.Snapshot = r.snap
	return in
}
