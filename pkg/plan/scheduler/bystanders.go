package scheduler

import "github.com/orch-dev/orch/pkg/api"

// follow brings the index to snap, and returns it.
func (s *Scheduler) follow(snap *api.Snapshot) *index {
	x := s.counted.follow(snap)
	if x != s.counted && s.Bystanders != nil {
		x.addLoads(s.Bystanders)
	}
	s.counted = x
	return x
}

// addLoads adds each task of another snapshot to its node's load. The index must have that node.
func (x *index) addLoads(others *api.Snapshot) {
	theirs := index{sidecars: others.Sidecars()}
	for _, t := range others.Tasks {
		svc := others.Services[t.ServiceID]
		x.loads[x.position[t.NodeID]].count(svc, t, theirs.reservations(svc, t), 1)
	}
}
