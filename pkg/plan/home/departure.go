package home

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// PlanDeparture applies the fate to all data that only a leaving node has. It returns an error if the fate does not allow
// the loss of that data.
func PlanDeparture(snap *api.Snapshot, node *api.Node, fate api.VolumeFate) ([]api.Change, error) {
	leaves := func(id api.NodeID) bool { return id == node.ID }
	changes, err := volume.PlanDeparture(snap, node, fate)
	if fate == api.VolumesAbandoned {
		return append(Read(snap).planAbandon(on(leaves)), changes...), err
	}
	lost := LostWith(snap, leaves)
	if len(lost) == 0 || fate != api.VolumesKept {
		return changes, err
	}
	refusal := strings.Join(lost, ".\n") + ". Otherwise give --abandon-volumes to start on any node without the files, or --await-volumes to wait until you have chosen a node"
	if api.CodeOf(err) == api.CodeDataLoss { // the service must be free before its volumes can move
		return nil, api.Errorf(api.CodeDataLoss, "%s.\n%v", refusal, err)
	}
	return nil, cmp.Or(err, api.Errorf(api.CodeDataLoss, "%s", refusal))
}

// PlanAbandon gives up all data on the selected nodes.
func PlanAbandon(snap *api.Snapshot, gone func(api.NodeID) bool) []api.Change {
	return append(Read(snap).planAbandon(on(gone)), volume.PlanAbandon(snap, gone)...)
}

// planAbandon gives up the selected homes. Other nodes may then create these directories.
func (s *State) planAbandon(selected func(service string, h Home) bool) (changes []api.Change) {
	given := map[string]directory{}
	for _, name := range api.SortedKeys(s.homes) {
		homes := slices.Clone(s.stored(name))
		for i, h := range homes {
			if !selected(name, h) {
				continue
			}
			homes[i].Abandoned = true
			if d := s.directory(h.Path); d != nil && !h.IsAnonymous() && !isFile(h.Path) {
				others := func(nodes []api.NodeID) []api.NodeID {
					return slices.DeleteFunc(slices.Clone(nodes), func(id api.NodeID) bool { return id == h.Node })
				}
				given[path.Clean(h.Path)] = directory{Nodes: others(d.Nodes), Made: true, Used: others(d.Used)}
			}
		}
		changes = append(changes, s.putHomes(name, homes)...)
	}
	for _, source := range api.SortedKeys(given) {
		if d := given[source]; len(d.Nodes) == 0 || s.isMade(source) {
			changes = append(changes, s.putDirectory(source, d)...)
		}
	}
	return changes
}

func on(gone func(api.NodeID) bool) func(string, Home) bool {
	return func(_ string, h Home) bool { return gone(h.Node) }
}

// PlanForget stops tasks from waiting for a named volume, or for a directory on the nodes that take no tasks.
func PlanForget(snap *api.Snapshot, name string) ([]api.Change, *api.ForgetVolumeResponse, error) {
	if !path.IsAbs(name) {
		return volume.PlanForget(snap, name)
	}
	res := &api.ForgetVolumeResponse{}
	changes := Read(snap).planAbandon(func(service string, h Home) bool {
		n := snap.Nodes[h.Node]
		isAway := n == nil || !n.TakesTasks()
		if h.IsAnonymous() || h.Abandoned || !isAway || inSlot(service, max(h.Slot, 1), h.Path) != path.Clean(name) {
			return false
		}
		if !slices.Contains(res.Forgotten, h.Hostname) {
			res.Forgotten = append(res.Forgotten, h.Hostname)
		}
		return true
	})
	if len(res.Forgotten) == 0 {
		return nil, nil, api.Errorf(api.CodeNotFound, "no task waits for a directory %s on a node that is down, drained or removed: `orch why TASK` names what a task waits for", name)
	}
	return changes, res, nil
}

// LostWith describes the data outside named volumes that only the selected nodes have, each with its way out.
func LostWith(snap *api.Snapshot, gone func(api.NodeID) bool) (lost []string) {
	s := Read(snap)
	for _, svc := range api.Sorted(snap.Services) {
		var first *Home
		var what []string
		for _, h := range s.Written(svc) {
			if gone(h.Node) {
				first, what = cmp.Or(first, h), append(what, h.String())
			}
		}
		if first != nil {
			lost = append(lost, fmt.Sprintf("service %s has %s only on %s: %s", svc.Spec.Name, strings.Join(slices.Compact(what), " and "), first.Hostname, first.WayOut()))
		}
	}
	return lost
}

// Written returns the homes in which a service's own tasks have written, and for which they wait. A slot keeps its
// home when the service is scaled down.
func (s *State) Written(svc *api.Service) (homes []*Home) {
	for _, stored := range s.stored(svc.Spec.Name) {
		slot := max(stored.Slot, 1)
		scaled := *svc
		scaled.Spec.Replicas = max(svc.Spec.Replicas, slot)
		for _, h := range s.Of(&scaled, slot) {
			if h.Node == stored.Node && h.Owner == stored.Owner && path.Clean(h.Path) == path.Clean(stored.Path) {
				homes = append(homes, h)
			}
		}
	}
	return homes
}
