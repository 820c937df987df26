package orchestrator

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// slot is a slot of a service with all its tasks.
type slot struct {
	api.SlotKey
	tasks  []*task
	phase  phase
	frozen bool // the slot's node takes no new tasks, but keeps the present one
	wait   wait

	inherits bool // the slot gets the clients of a task that is not among its own

	// Set by foresee.
	old         *task        // serves until it is replaced, and its successor has no node yet; nil: none
	next        api.Prospect // of that successor
	postponed   bool         // the successor is refused only until other tasks have been replaced, or a node has recovered
	stranded    bool         // old must stop without a successor; see stopStranded
	startsFirst bool         // the successor starts before old stops
}

// phase is the state of a slot.
type phase int

const (
	serving   phase = iota // a task of the current spec is available on a suitable node
	coming                 // such a task is starting, or can be created once another has ended
	failing                // the same, but the last attempt failed
	unfilled               // such a task waits for a node, and this change has stopped no task for it
	done                   // the last task has ended, and there is no further one
	outdated               // a task of an old spec serves until it is replaced
	misplaced              // a task serves that must leave its node
	held                   // the slot stays with an old spec while the update is on hold
)

// active returns the tasks that should keep running, the most advanced first, then the oldest.
func (s *slot) active() []*task {
	out := s.filter(isActive)
	slices.SortFunc(out, func(a, b *task) int {
		switch {
		case a.Status.State.Before(b.Status.State):
			return 1
		case b.Status.State.Before(a.Status.State):
			return -1
		}
		return a.CompareAge(b.Task)
	})
	return out
}

// retiring returns the tasks that are draining or stopping.
func (s *slot) retiring() []*task {
	return s.filter(func(t *task) bool {
		return t.Desired != api.DesiredRun && !t.Status.State.Terminal()
	})
}

// ended returns the ended tasks, newest first.
func (s *slot) ended() []*task {
	out := s.filter(func(t *task) bool { return t.Status.State.Terminal() })
	slices.SortFunc(out, func(a, b *task) int { return b.CompareAge(a.Task) })
	return out
}

func (s *slot) filter(is func(*task) bool) []*task {
	var out []*task
	for _, t := range s.tasks {
		if !t.deleted && is(t) {
			out = append(out, t)
		}
	}
	return out
}

// forget deletes the oldest ended tasks of each slot, once the agents have removed their
// containers. The restart policy and the placement of volumes depend on the kept ones. A surplus
// slot keeps one, except the first: users run a service once by scaling it from 0 to 1 and back.
func (p *planner) forget(svc *api.Service, wanted, surplus []*slot) {
	for _, s := range wanted {
		s.forgetKeepingCount(svc)
	}
	for _, s := range surplus {
		if s.Slot == 1 && ofMode(svc, s.SlotKey) {
			s.forget(api.KeptTasks)
		} else {
			s.forget(1)
		}
	}
}

// forgetKeepingCount deletes the ended tasks that the restart policy does not need. The exits of a deleted task in the
// current row pass to the next newer task. So a large MaxAttempts keeps more tasks only within a window.
// forgetKeepingCount forgets a slot's ended tasks, except the newest api.KeptTasks. A restart policy may limit the
// restarts within a period. To count them, the slot also keeps up to MaxAttempts+1 tasks that ended in that period.
func (s *slot) forgetKeepingCount(svc *api.Service) {
	ended, policy := s.ended(), svc.Spec.Restart
	if len(ended) <= api.KeptTasks {
		return
	}
	keep := api.KeptTasks
	if policy.Window > 0 {
		keep = max(keep, min(len(inARow(svc, ended, policy.Window)), policy.MaxAttempts+1))
	}
	s.forget(keep)
	var heir *task
	for _, t := range inARow(svc, ended, 0) {
		if t.deleted {
			heir.edit().ForgottenExits += row{t}.exits(0) + t.ForgottenExits
		} else {
			heir = t
		}
	}
}

func (s *slot) forget(keep int) {
	ended := s.ended()
	for _, t := range ended[min(keep, len(ended)):] {
		t.deleted = t.Status.Removed
	}
}

// slots groups a service's tasks by slot. Wanted are the service's slots in order, surplus all
// others.
func (p *planner) slots(svc *api.Service, tasks []*task) (wanted, surplus []*slot) {
	all := map[api.SlotKey]*slot{}
	var keys []api.SlotKey
	at := func(key api.SlotKey) *slot {
		if all[key] == nil {
			all[key] = &slot{SlotKey: key}
			keys = append(keys, key)
		}
		return all[key]
	}
	if svc.Spec.Mode.Global() {
		kept := p.lastResort(svc, tasks)
		for _, n := range api.Sorted(p.Snapshot.Nodes) {
			if n.State == api.NodeReady && (Unfit(svc, n) == "" || kept[n.ID]) {
				s := at(api.SlotKey{Node: n.ID})
				s.frozen = !n.TakesTasksOf(svc) && !p.ownerRuns(svc, n.ID)
				wanted = append(wanted, s)
			}
		}
	} else {
		for i := range svc.Spec.Replicas {
			wanted = append(wanted, at(api.SlotKey{Slot: i + 1}))
		}
	}
	for _, t := range tasks {
		if !t.deleted {
			s := at(t.SlotKey())
			s.tasks = append(s.tasks, t)
		} else if s := all[t.SlotKey()]; s != nil && hasClients(t) { // its node was removed
			s.inherits = true
		}
	}
	for _, key := range keys[len(wanted):] {
		surplus = append(surplus, all[key])
	}
	return wanted, surplus
}

// ofMode reports whether the slot fits the service's mode.
func ofMode(svc *api.Service, slot api.SlotKey) bool {
	return (slot.Slot == 0) == svc.Spec.Mode.Global()
}

// standIn handles a change between global and replicated mode. It moves old tasks to the new slots
// in which nothing serves yet, preferably to the slot of their node. The update then replaces them
// gradually. Retiring tasks move too, because the next task may need their room on the node.
func (p *planner) standIn(svc *api.Service, wanted, surplus []*slot) {
	serves := func(t *task) bool { return t.Status.State == api.TaskRunning && (isOutdated(svc, t) || p.available(t)) }
	var serving, retiring []*task
	for _, s := range surplus {
		if !ofMode(svc, s.SlotKey) {
			serving = append(serving, slices.DeleteFunc(s.active(), func(t *task) bool { return !isOutdated(svc, t) || !serves(t) })...)
			retiring = append(retiring, s.retiring()...)
		}
	}
	if len(serving)+len(retiring) == 0 {
		return
	}
	bare := slices.DeleteFunc(slices.Clone(wanted), func(s *slot) bool {
		staysEmpty := s.frozen && !p.Snapshot.Nodes[s.Node].CannotConnect(&svc.Spec.Task) // an old task serves until the network works
		return staysEmpty || slices.ContainsFunc(s.active(), serves)
	})
	home, filled, moved := map[api.NodeID]*slot{}, map[*slot]bool{}, map[*task]bool{}
	for _, s := range bare {
		home[s.Node] = s
	}
	move := func(t *task, s *slot) {
		s.tasks = append(s.tasks, t)
		filled[s], moved[t] = true, true
	}
	for _, tasks := range [][]*task{serving, retiring} {
		for _, t := range tasks {
			if s := home[t.NodeID]; s != nil && !filled[s] {
				move(t, s)
			}
		}
		bare = slices.DeleteFunc(bare, func(s *slot) bool { return filled[s] })
		for _, t := range tasks {
			if !moved[t] && len(bare) > 0 {
				move(t, bare[0])
				bare = bare[1:]
			}
		}
	}
	for _, s := range surplus {
		s.tasks = slices.DeleteFunc(s.tasks, func(t *task) bool { return moved[t] })
	}
}

// Unfit says why the service's tasks must leave a node; empty if they need not, or if n is nil.
func Unfit(svc *api.Service, n *api.Node) string {
	if n == nil {
		return ""
	}
	if n.Availability == api.AvailabilityDrain {
		return "node " + n.Hostname + " is drained"
	}
	if unmet, is := svc.Spec.Placement.Unmet(n); is {
		return "node " + n.Hostname + " does not satisfy " + unmet.String()
	}
	return ""
}
