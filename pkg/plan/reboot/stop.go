// Package reboot plans the reboots of machines. It is a planner, and pkg/operate/reboots connects it to the cluster.
//
//	stop.go       the record of a machine that goes, and of the availability with which it returns
//	shutdown.go   the steps of a machine that shuts down, whoever has told it to
//	order.go      the order in which such machines stop their tasks
//	round.go      the turns of `orch cluster reboot`
//	affected.go   the broken services that a repeated `orch cluster reboot` does not wait for
//	progress.go   what a handover, or the whole cluster, has yet to do
//	window.go     the time in which a reboot goes as planned, so that nobody is alarmed
//	effects.go    what such reboots do to services
package reboot

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Phase says how far a machine has gone. Its values are stored.
type Phase string

const (
	// Taken means that `orch cluster reboot` has drained the node. A restart of its daemon does not end that.
	Taken     Phase = "taken"
	Announced Phase = "announced" // the machine shuts down, and its tasks may still run
	Leaving   Phase = "leaving"   // its tasks have ended
	Off       Phase = "off"       // its lease has ended
)

// stop is the record of a machine that goes on purpose. It lasts until the machine is back.
type stop struct {
	Phase Phase `json:"phase"`
	// Earlier is the availability that this stop has replaced. It is empty if the stop has replaced none.
	Earlier api.Availability `json:"earlier,omitempty"`
}

// stops has the records by the IDs of their nodes. They are shared, so that a node finds its own after the boot.
var stops = api.RecordKind[stop]{Name: "machine stop", Shared: true}

func stopOf(snap *api.Snapshot, id api.NodeID) stop {
	s, _ := stops.Get(snap, string(id)) // only a newer version could write an unreadable record
	return *cmp.Or(s, &stop{})
}

// PhaseOf returns the phase of a node's machine, or "" if the machine is not meant to go.
func PhaseOf(snap *api.Snapshot, id api.NodeID) Phase { return stopOf(snap, id).Phase }

// ShutsDown reports whether a machine has announced its shutdown, and has not returned since.
func ShutsDown(snap *api.Snapshot, id api.NodeID) bool {
	phase := PhaseOf(snap, id)
	return phase != "" && phase != Taken
}

// planPhase gives a node's record a phase.
func planPhase(snap *api.Snapshot, id api.NodeID, phase Phase) ([]api.Change, error) {
	s := stopOf(snap, id)
	s.Phase = phase
	return stops.Put(snap, string(id), &s)
}

// planAvailability is planPhase, and drains or pauses the node until its machine is back.
func planAvailability(snap *api.Snapshot, n *api.Node, phase Phase, until api.Availability) ([]api.Change, error) {
	if n.Availability == until || n.Availability == api.AvailabilityDrain {
		return planPhase(snap, n.ID, phase)
	}
	changes, err := stops.Put(snap, string(n.ID), &stop{Phase: phase, Earlier: cmp.Or(stopOf(snap, n.ID).Earlier, n.Availability)})
	next := *n
	next.Availability = until
	return append(changes, api.Change{Node: &next}), err
}

// planUndrain gives a node its earlier availability, unless a user has chosen another one since.
func planUndrain(snap *api.Snapshot, id api.NodeID) []api.Change {
	n, earlier := snap.Nodes[id], stopOf(snap, id).Earlier
	if n == nil || earlier == "" || n.Availability == api.AvailabilityActive {
		return nil
	}
	next := *n
	next.Availability, next.Rebalance = earlier, earlier == api.AvailabilityActive
	return []api.Change{{Node: &next}}
}

// PlanReturn ends the stop of a machine, if it has one.
func PlanReturn(snap *api.Snapshot, id api.NodeID) []api.Change {
	return append(planUndrain(snap, id), stops.Delete(snap, string(id))...) // the leader may commit only a prefix
}

// Step is the leader's planner. It ends the drain of a machine that is off, which gets no tasks anyway. So users see
// the availability that they have chosen. It also ends the stops that their nodes cannot end, and keeps the windows.
func Step(snap *api.Snapshot, now time.Time, _ func() string) (changes []api.Change, _ time.Time) {
	for _, key := range api.SortedKeys(stops.Encoded(snap)) {
		id := api.NodeID(key)
		switch n := snap.Nodes[id]; {
		case n == nil:
			changes = append(changes, PlanReturn(snap, id)...)
		case n.State == api.NodeDown && ShutsDown(snap, id):
			off, _ := stops.Put(snap, key, &stop{Phase: Off}) // a newer version's record stays as it is
			changes = slices.Concat(changes, planUndrain(snap, id), off)
		}
	}
	snap = snap.With(changes)
	return slices.Concat(changes, forgetHalted(snap), planWindows(snap, now)), time.Time{}
}

// YieldToUser is a check of the write path. An availability that a user chooses during a stop outlasts the stop.
func YieldToUser(p *change.Plan) error {
	for _, edit := range p.Edits() {
		n := availabilityChosen(p.After(), edit)
		if n == nil {
			continue
		}
		switch phase := PhaseOf(p.After(), n.ID); {
		case phase == "":
		case phase == Taken && n.Availability != api.AvailabilityDrain:
			p.Add(stops.Delete(p.After(), string(n.ID))...)
		default:
			changes, err := stops.Put(p.After(), string(n.ID), &stop{Phase: phase})
			if err != nil {
				return err
			}
			p.Add(changes...)
		}
	}
	return nil
}

// availabilityChosen returns the node whose availability an edit sets, or nil.
func availabilityChosen(snap *api.Snapshot, edit change.Edit) *api.Node {
	switch e := edit.(type) {
	case change.Leave:
		return snap.Nodes[e.Node]
	case change.UpdateNode:
		if n, err := find.Node(snap, e.Node); err == nil && e.Availability != "" {
			return n
		}
	}
	return nil
}
