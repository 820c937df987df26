package scheduler

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// The first task of a volume decides where its data is. Other services with that volume must then run there too.

// nodeForNewVolumes returns the best node that also satisfies the constraints of the other services with a task's new
// volumes. It returns -1 if these services have no constraints, or if no such node suits the task.
func (f *fit) nodeForNewVolumes(t *api.Task) int {
	var others []*api.Service
	for _, m := range t.Spec.Mounts {
		if isLocal(m) && len(f.volumes[t.Fill(m.Source, nil)]) == 0 {
			others = append(others, f.constrainedUsers()[m.Source]...)
		}
	}
	others = slices.DeleteFunc(others, func(svc *api.Service) bool { return svc.ID == t.ServiceID })
	if len(others) == 0 {
		return -1
	}
	var nodes []int
	for i, n := range f.nodes {
		excludes := func(svc *api.Service) bool {
			_, isUnmet := svc.Spec.Placement.Unmet(n)
			return isUnmet
		}
		if !slices.ContainsFunc(others, excludes) {
			nodes = append(nodes, i)
		}
	}
	return f.best(nodes, func(i int) bool { return f.objection(&t.Spec.Reservations, i) == nil })
}

// constrainedUsers returns the services with constraints, by their local volumes. A global service has its own copies.
func (p *planner) constrainedUsers() map[string][]*api.Service {
	if p.constrained != nil {
		return p.constrained
	}
	p.constrained = map[string][]*api.Service{}
	for _, svc := range p.snap.Services {
		if len(svc.Spec.Placement.Constraints) == 0 || svc.Spec.Mode.Global() {
			continue
		}
		for _, m := range svc.Spec.Task.Mounts {
			if isLocal(m) {
				p.constrained[m.Source] = append(p.constrained[m.Source], svc)
			}
		}
	}
	return p.constrained
}
