package scheduler

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The first task of a volume or a directory decides where its data is. The other services with that data must then run
// there too, and so must those that share further data with them. These are the task's companions.

// nodeForNewData returns the best of some nodes that also suits the companions of a task with new data. It returns -1 if
// the companions make no difference, or if none of the nodes suits the task.
func (f *fit) nodeForNewData(t *api.Task, nodes []int) int {
	if len(nodes) < 2 || !f.hasNewData(t) {
		return -1
	}
	suitable := slices.DeleteFunc(slices.Clone(nodes), func(i int) bool { return f.objection(&t.Spec.Reservations, i) != nil })
	if len(suitable) < 2 {
		return -1
	}
	left := suitable
	// A companion that fits on none of these nodes waits, whatever is chosen.
	narrow := func(keeps func(int) bool) {
		if next := slices.DeleteFunc(slices.Clone(left), func(i int) bool { return !keeps(i) }); len(next) > 0 {
			left = next
		}
	}
	var all api.Resources
	for _, svc := range f.companions(withSpec(f.svc, t)) {
		f.addUnplaced(&all, svc)
		if svc.ID != f.svc.ID {
			at := f.homeOf(volume.TaskOf(svc, 1, ""))
			narrow(func(i int) bool {
				return f.lasting(svc, &svc.Spec.Task, i) == nil && (at == nil || slices.Contains(at.nodes, i))
			})
		}
	}
	narrow(func(i int) bool { return lacking(f.nodes[i], &f.loads[i].reserved, &all) == nil })
	if len(left) == len(suitable) {
		return -1
	}
	return f.best(left, func(int) bool { return true })
}

// hasNewData reports whether a task is the first one with one of its volumes or directories.
func (f *fit) hasNewData(t *api.Task) bool {
	isNewVolume := func(m api.Mount) bool { return isLocal(m) && len(f.volumes[t.Fill(m.Source, nil)]) == 0 }
	isUnused := func(path string) bool { return len(f.nodesUsing(path)) == 0 }
	return slices.ContainsFunc(t.Spec.Mounts, isNewVolume) || slices.ContainsFunc(f.homes().Ties(f.svc), isUnused)
}

// addUnplaced adds the reservations of a service's tasks that will come to the node of its data.
func (p *planner) addUnplaced(all *api.Resources, svc *api.Service) {
	count := min(svc.Spec.Replicas, 1)
	if len(p.homes().Ties(svc)) > 0 {
		count = svc.Spec.Replicas
	}
	for _, t := range p.tasksOf(svc) {
		if t.NodeID != "" && t.IsLive() {
			count--
		}
	}
	each := &svc.Spec.Task.Reservations
	for range count {
		all.NanoCPUs += each.NanoCPUs
		all.MemoryBytes += each.MemoryBytes
		for kind, n := range each.Generic {
			addTo(&all.Generic, kind, n)
		}
	}
}

// companions returns a service, and then its companions.
func (p *planner) companions(svc *api.Service) []*api.Service {
	if p.tied == nil {
		p.tied = map[string][]*api.Service{}
		for _, other := range api.Sorted(p.snap.Services) {
			for _, tie := range p.tiesOf(other) {
				p.tied[tie] = append(p.tied[tie], other)
			}
		}
	}
	found, followed := []*api.Service{svc}, map[string]bool{}
	isFound := map[api.ServiceID]bool{svc.ID: true}
	for next := 0; next < len(found); next++ {
		for _, tie := range p.tiesOf(found[next]) {
			if followed[tie] {
				continue
			}
			followed[tie] = true
			for _, other := range p.tied[tie] {
				if !isFound[other.ID] {
					isFound[other.ID], found = true, append(found, other)
				}
			}
		}
	}
	return found
}

// tiesOf names what keeps a service beside others: its local volumes, its directories, and its network namespace.
// A global service has its own copies.
func (p *planner) tiesOf(svc *api.Service) []string {
	if svc.Spec.Mode.Global() {
		return nil
	}
	ties := p.homes().Ties(svc)
	for _, m := range svc.Spec.Task.Mounts {
		if isLocal(m) && !p.shared.Has(&m, m.Source) {
			ties = append(ties, m.Source)
		}
	}
	if owner := svc.Spec.Task.NetworkMode.Owner(); owner != "" || len(p.sidecars[svc.Spec.Name]) > 0 {
		ties = append(ties, "network of "+cmp.Or(owner, svc.Spec.Name))
	}
	return ties
}
