package database

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// PlanHomes is the leader's planner. It records where databases are ready, and forgets files that nothing can return to.
func PlanHomes(snap *api.Snapshot) (changes []api.Change) {
	stored, tasks := homeRecords.Encoded(snap), map[string][]*api.Task{}
	for name := range stored {
		tasks[name] = nil
	}
	for _, t := range snap.Tasks {
		if len(t.Spec.Mounts) == 0 || !hasBeenReady(t) {
			continue
		}
		svc := snap.Services[t.ServiceID]
		if svc == nil || snap.Nodes[t.NodeID] == nil {
			continue
		}
		// An ended task may be older than the record. It counts only for a state from before the records.
		isNews := t.Status.State == api.TaskRunning || stored[svc.Spec.Name] == nil && !t.Status.Removed
		if isNews && (stored[svc.Spec.Name] != nil || homeOfTask(snap, svc, t) != nil) {
			tasks[svc.Spec.Name] = append(tasks[svc.Spec.Name], t)
		}
	}
	for _, name := range api.SortedKeys(tasks) {
		homes := storedHomes(snap, name)
		slices.SortFunc(tasks[name], (*api.Task).CompareAge)
		for _, t := range tasks[name] {
			homes = followTask(snap, homes, t)
		}
		changes = append(changes, putHomes(snap, name, withoutGone(snap, name, homes))...)
	}
	return changes
}

func hasBeenReady(t *api.Task) bool {
	return t.Status.State == api.TaskRunning || !t.ReadySince.IsZero()
}

// homeOfTask returns the home that a ready task makes, or nil.
func homeOfTask(snap *api.Snapshot, svc *api.Service, t *api.Task) *Home {
	if svc.Spec.Mode != api.ModeReplicated || !lasts(svc) {
		return nil
	}
	h := &Home{Node: t.NodeID, Hostname: snap.Nodes[t.NodeID].Hostname}
	if m := MisplacedIn(t); m != nil && m.InVolume && (m.Mount.NamedVolume() || !snap.FollowsSwarm(svc)) {
		h.Path, h.Owner, h.Slot = m.Path, svc.ID, t.Slot
		return h
	}
	if h.Path = ownPath(snap, svc); h.Path == "" || NodePathOf(&api.ServiceSpec{Task: t.Spec}) == "" {
		return nil
	}
	return h
}

// followTask returns a service's homes after one of its tasks has been ready.
func followTask(snap *api.Snapshot, homes []Home, t *api.Task) []Home {
	node := snap.Nodes[t.NodeID]
	isAbandonedHere := func(h Home) bool { return h.Abandoned && h.Node == node.ID }
	if node.Availability == api.AvailabilityDrain && slices.ContainsFunc(homes, isAbandonedHere) { // it is leaving
		return homes
	}
	next := homeOfTask(snap, snap.Services[t.ServiceID], t)
	if next == nil {
		// A path keeps its home, because the server may only be paused for a repair.
		isEnded := func(h Home) bool { return h.Slot == t.Slot && !t.Status.AnonymousData().Has(h.Path) }
		return slices.DeleteFunc(homes, isEnded)
	}
	isReplaced := func(h Home) bool { return h.Slot == next.Slot || h.Slot == t.Slot || h.Slot == 0 }
	homes = append(slices.DeleteFunc(homes, isReplaced), *next)
	slices.SortFunc(homes, func(a, b Home) int { return a.Slot - b.Slot })
	return homes
}

// withoutGone leaves out the anonymous volumes of removed services, and their paths on removed nodes.
func withoutGone(snap *api.Snapshot, service string, homes []Home) []Home {
	return slices.DeleteFunc(homes, func(h Home) bool {
		if h.Owner != "" {
			return snap.Services[h.Owner] == nil
		}
		return snap.Nodes[h.Node] == nil && snap.ServiceByName(service) == nil
	})
}

func putHomes(snap *api.Snapshot, service string, homes []Home) []api.Change {
	if len(homes) == 0 {
		return homeRecords.Delete(snap, service)
	}
	changes, _ := homeRecords.Put(snap, service, &homes) // it fails only beside a much older manager, or after a newer one
	return changes
}

// PlanAbandon gives up the homes on the selected nodes.
func PlanAbandon(snap *api.Snapshot, gone func(api.NodeID) bool) (changes []api.Change) {
	for _, name := range api.SortedKeys(homeRecords.Encoded(snap)) {
		homes := storedHomes(snap, name)
		for i := range homes {
			homes[i].Abandoned = homes[i].Abandoned || gone(homes[i].Node)
		}
		changes = append(changes, putHomes(snap, name, homes)...)
	}
	return changes
}

// PlanDeparture applies the fate to the homes on a node that is to leave. It returns an error if the fate does not allow
// their loss.
func PlanDeparture(snap *api.Snapshot, node *api.Node, fate api.VolumeFate) ([]api.Change, error) {
	leaves := func(id api.NodeID) bool { return id == node.ID }
	if fate == api.VolumesAbandoned {
		return PlanAbandon(snap, leaves), nil
	}
	var lost []string
	for _, h := range HomesOn(snap, leaves) {
		lost = append(lost, fmt.Sprintf("service %s has %v only on %s: %s", h.service.Spec.Name, &h, node.Hostname, h.WayOut()))
	}
	if len(lost) == 0 || fate == api.VolumesAwaited {
		return nil, nil
	}
	return nil, api.Errorf(api.CodeDataLoss, "%s. Otherwise give --abandon-volumes to start on any node without the files, or --await-volumes to wait until you have chosen a node",
		strings.Join(lost, ". "))
}
