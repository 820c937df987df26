package change

import "github.com/orch-dev/orch/pkg/api"

// Future is the end of a rehearsal.
type Future struct {
	// Input has the state and the time at which nothing happens any more. Another rehearsal can begin there.
	Input
	// Gaps has the services that had a serving task, and then none.
	Gaps map[api.ServiceID]bool
	// Partial is set if the rehearsal has ended early, because it took too many steps.
	Partial bool
}

// Foresee lets the leader's planners follow changes on a copy of the state. The changes need not be a user's, and
// nothing checks them. Each new task works, unless cannotStart is true for it. cannotStart may be nil.
func Foresee(in Input, changes []api.Change, cannotStart func(*api.Task) bool) Future {
	r := newRehearsal(in, changes)
	r.cannotStart = cannotStart
	r.run()
	in.Snapshot, in.Now = r.snap, r.now
	return Future{Input: in, Gaps: r.gaps, Partial: r.partial}
}
