package scheduler

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Incapable says why a node could not run one task of each service, even if it were ready, active and empty.
// The answer is the predicate of a sentence that begins with the node's name, or "".
func Incapable(snap *api.Snapshot, n *api.Node, services []*api.Service) string {
	idle := *n
	idle.State = api.NodeReady
	idle.Availability = api.AvailabilityActive
	idle.Info.EngineSilent, idle.Info.NetworkError = false, ""
	p := &planner{index: &index{snap: snap, nodes: []*api.Node{&idle}}, unmet: map[api.Constraint]*verdict{}}
	var all amounts
	for _, svc := range services {
		if v := p.lasting(svc, &svc.Spec.Task, 0); v != nil {
			return v.sentence()
		}
		if path := p.homes().LackedPath(svc, n.ID); path != "" {
			return "lacks the path " + path
		}
		all.add(&svc.Spec.Task.Reservations, 1)
	}
	if v := lacking(n, &amounts{}, &api.Resources{NanoCPUs: all.cpus, MemoryBytes: all.memory, Generic: all.generic}); v != nil {
		return v.sentence()
	}
	return ""
}

// Crowded returns the nodes whose tasks leave no resources or no host port for a task of one of the services.
func Crowded(snap *api.Snapshot, services []*api.Service) map[api.NodeID]bool {
	p := newPlanner(newIndex(snap), time.Time{})
	crowded := map[api.NodeID]bool{}
	for _, svc := range services {
		f := p.fit(svc)
		next := f.withSidecars(&api.Task{ServiceID: svc.ID, Spec: svc.Spec.Task})
		for i, n := range f.nodes {
			if f.passing(&next.Spec.Reservations, i, false) != nil {
				crowded[n.ID] = true
			}
		}
	}
	return crowded
}
