package scheduler

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// max_replicas_per_node and a host port limit the replicas on a node. A task of an old spec does not count for that
// limit, so that its successor can start beside it. Its slot keeps its place on the node instead, and no other slot
// gets that place. The same holds for a slot whose task has just ended.

// places has the nodes that a service's slots keep for their next tasks.
type places struct {
	of     map[int]int // the node, by slot
	on     map[int]int // the number of slots that still keep a node
	filled map[int]int // the number of next tasks that a slot has got since
	own    int         // the slot that is being placed
}

// perNode returns how many tasks of the service a node can have; 0: any number.
func (f *fit) perNode() int {
	if slices.ContainsFunc(f.svc.Spec.Ports, isFixedHostPort) {
		return 1
	}
	return f.most
}

func isFixedHostPort(p api.Port) bool { return p.Host && p.Published != 0 }

// findPlaces gives each slot without a staying task its place, as far as the limit allows. The tasks that stay are
// those of version.
func (f *fit) findPlaces(version *api.Service) {
	limit := f.perNode()
	if limit == 0 || f.svc.Spec.Mode != api.ModeReplicated || isSidecar(f.svc) {
		return
	}
	f.places = places{of: map[int]int{}, on: map[int]int{}, filled: map[int]int{}}
	for _, t := range f.placeKeepers(version) {
		i, known := f.position[cmp.Or(t.NextNode, t.NodeID)]
		if known && f.shares[i].staying+f.places.on[i] < limit && f.needsPlace(t, i) {
			f.places.of[t.Slot] = i
			f.places.on[i]++
		}
	}
}

// needsPlace reports whether the slot of t has a use for a place on node i. A node that takes no tasks needs no
// protection. An ended task's volumes may have moved to another node.
func (f *fit) needsPlace(t *api.Task, i int) bool {
	if !f.takesTasks(i) {
		return false
	}
	if runsOnNode(t) {
		return true
	}
	next := f.withSidecars(successor(f.svc, t.SlotKey()))
	return f.isCandidate(next, f.homeOfSlot(next), i)
}

// placeKeepers returns a task for each slot that needs a next one: the task that still runs, or else the last one.
// The slots with the best right to their nodes come first.
func (f *fit) placeKeepers(version *api.Service) (keepers []*api.Task) {
	g := f.group(f.svc.ID)
	running := map[api.SlotKey]*api.Task{}
	for _, t := range g.tasks {
		if other := running[t.SlotKey()]; runsOnNode(t) && (other == nil || t.CompareAge(other) > 0) {
			running[t.SlotKey()] = t
		}
	}
	newest := g.newest(true)
	for slot, last := range g.newest(false) {
		switch t := running[slot]; {
		case !hasSlot(f.svc, slot.Slot):
		case t != nil && !stays(version, t):
			keepers = append(keepers, t)
		case t == nil && !stopped(f.svc, newest[slot]):
			keepers = append(keepers, last)
		}
	}
	slices.SortFunc(keepers, compareRights)
	return keepers
}

func runsOnNode(t *api.Task) bool {
	return t.IsActive() && !t.IsPending()
}

// keptByOthers returns how many slots keep a place on node i, apart from the slot that is being placed.
func (p *places) keptByOthers(i int) int {
	if node, keeps := p.of[p.own]; keeps && node == i && p.filled[p.own] == 0 {
		return p.on[i] - 1
	}
	return p.on[i]
}

// fill notes that a slot has got its next task (by is 1), or has lost it again (by is -1).
func (p *places) fill(slot, by int) {
	node, keeps := p.of[slot]
	if !keeps {
		return
	}
	wasEmpty := p.filled[slot] == 0
	p.filled[slot] += by
	switch isEmpty := p.filled[slot] == 0; {
	case wasEmpty && !isEmpty:
		p.on[node]--
	case !wasEmpty && isEmpty:
		p.on[node]++
	}
}

// consider makes objection answer for the task t, until the next call.
func (f *fit) consider(t *api.Task) {
	f.avoidServers(t)
	_, hadPlace := f.places.of[f.places.own]
	_, hasPlace := f.places.of[t.Slot]
	if hadPlace || hasPlace {
		f.kinds = nil
	}
	f.places.own = t.Slot
}
