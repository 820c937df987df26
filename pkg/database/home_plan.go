package database

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// PlanHomes is the leader's planner. It records where databases are ready, and forgets files that nothing can return to.
func PlanHomes(snap *api.Snapshot) (changes []api.Change) {
	homes := map[string][]Home{}
	for name := range homeRecords.Encoded(snap) {
		homes[name] = storedHomes(snap, name)
	}
	for name, tasks := range tasksWithNews(snap) {
		for _, t := range tasks {
			homes[name] = followTask(snap, homes[name], t)
		}
	}
	used := usedPaths(snap, homes)
	for _, name := range api.SortedKeys(homes) {
		changes = append(changes, putHomes(snap, name, withoutGone(snap, name, homes[name], used))...)
	}
	return changes
}

// tasksWithNews returns the tasks that may change homes, by the names of their services and oldest first.
func tasksWithNews(snap *api.Snapshot) map[string][]*api.Task {
	stored, tasks := homeRecords.Encoded(snap), map[string][]*api.Task{}
	for _, t := range snap.Tasks {
		if len(t.Spec.Mounts) == 0 || !hasBeenReady(t) {
			continue
		}
		svc := snap.Services[t.ServiceID]
		if svc == nil || snap.Nodes[t.NodeID] == nil {
			continue
		}
		name := svc.Spec.Name
		if stored[name] == nil && !t.Status.Removed && homeOfTask(snap, svc, t) != nil {
			tasks[name] = append(tasks[name], t) // also an ended one, for a state from before the records
		} else if stored[name] != nil && t.Status.State == api.TaskRunning {
			tasks[name] = append(tasks[name], t)
		}
	}
	for name := range tasks {
		if stored[name] == nil { // a later task may have ended the home
			tasks[name] = slices.DeleteFunc(tasks[name], func(t *api.Task) bool { return hasReadySuccessor(snap, t) })
		}
		slices.SortFunc(tasks[name], (*api.Task).CompareAge)
	}
	return tasks
}

// hasReadySuccessor reports whether a later task of a task's slot has been ready.
func hasReadySuccessor(snap *api.Snapshot, t *api.Task) bool {
	for _, other := range snap.Tasks {
		if slotOf(other) == slotOf(t) && hasBeenReady(other) && other.CompareAge(t) > 0 {
			return true
		}
	}
	return false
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
	if m := MisplacedIn(t); m != nil && m.InVolume {
		movesAsInSwarm := !m.Mount.NamedVolume() && snap.FollowsSwarm(svc)
		if movesAsInSwarm {
			return nil
		}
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
		isEnded := func(h Home) bool {
			return h.Slot == t.Slot && (!t.Status.AnonymousData().Has(h.Path) || hasLeft(t, h.Path))
		}
		return slices.DeleteFunc(homes, isEnded)
	}
	isReplaced := func(h Home) bool { return h.Slot == next.Slot || h.Slot == t.Slot || h.Slot == 0 }
	homes = append(slices.DeleteFunc(homes, isReplaced), *next)
	slices.SortFunc(homes, func(a, b Home) int { return a.Slot - b.Slot })
	return homes
}

// nodePath is a path on one node.
type nodePath struct {
	node api.NodeID
	path string
}

// usedPaths returns the paths that are homes of existing services.
func usedPaths(snap *api.Snapshot, homes map[string][]Home) map[nodePath]bool {
	used := map[nodePath]bool{}
	for _, svc := range snap.Services {
		for _, h := range homes[svc.Spec.Name] {
			if h.Owner == "" {
				used[nodePath{h.Node, h.Path}] = true
			}
		}
	}
	return used
}

// withoutGone leaves out the anonymous volumes of removed services. It also leaves out their paths, if the node is
// removed or another service has taken the path over.
func withoutGone(snap *api.Snapshot, service string, homes []Home, used map[nodePath]bool) []Home {
	return slices.DeleteFunc(homes, func(h Home) bool {
		if h.Owner != "" {
			return snap.Services[h.Owner] == nil
		}
		isOver := snap.Nodes[h.Node] == nil || used[nodePath{h.Node, h.Path}]
		return isOver && snap.ServiceByName(service) == nil
	})
}

func putHomes(snap *api.Snapshot, service string, homes []Home) []api.Change {
	if len(homes) == 0 {
		return homeRecords.Delete(snap, service)
	}
	changes, _ := homeRecords.Put(snap, service, &homes) // a newer version's record stays as it is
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

// LostWith describes the databases that only the selected nodes have, each with its way out.
func LostWith(snap *api.Snapshot, gone func(api.NodeID) bool) (lost []string) {
	for _, svc := range api.Sorted(snap.Services) {
		for _, h := range homesOf(snap, svc) {
			if gone(h.Node) {
				lost = append(lost, fmt.Sprintf("service %s has %v only on %s: %s", svc.Spec.Name, h, h.Hostname, h.WayOut()))
			}
		}
	}
	return lost
}

// PlanDeparture applies the fate to the homes on a node that is to leave. It returns an error if the fate does not allow
// their loss.
func PlanDeparture(snap *api.Snapshot, node *api.Node, fate api.VolumeFate) ([]api.Change, error) {
	leaves := func(id api.NodeID) bool { return id == node.ID }
	if fate == api.VolumesAbandoned {
		return PlanAbandon(snap, leaves), nil
	}
	lost := LostWith(snap, leaves)
	if len(lost) == 0 || fate == api.VolumesAwaited {
		return nil, nil
	}
	return nil, api.Errorf(api.CodeDataLoss, "%s. Otherwise give --abandon-volumes to start on any node without the files, or --await-volumes to wait until you have chosen a node",
		strings.Join(lost, ". "))
}
