package orchestrator

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A task on a drained node is stranded if its volume is only there. It stops although it has no
// successor, but last: the node's other tasks may need it while they finish their requests.

// noteStranded records a slot's task if the task is stranded.
func (p *planner) noteStranded(s *slot) {
	if s.stranded && s.old != nil && s.old.Desired == api.DesiredRun {
		p.stranded = append(p.stranded, s.old)
	}
}

// stopStranded retires the stranded tasks of the nodes that nothing else is leaving any more. Of two
// stranded tasks, the one that depends on the other stops first.
func (p *planner) stopStranded() {
	if len(p.stranded) == 0 {
		return
	}
	busy := p.beingLeft()
	for _, t := range p.stranded {
		needed := slices.ContainsFunc(p.stranded, func(o *task) bool {
			return o.NodeID == t.NodeID && slices.ContainsFunc(p.Snapshot.Services[o.ServiceID].Spec.DependsOn, func(d api.Dependency) bool {
				return d.Service == t.ServiceName
			})
		})
		if !busy[t.NodeID] && !needed {
			p.retire(t, p.staleReason(p.Snapshot.Services[t.ServiceID], t))
		}
	}
}

// beingLeft returns the nodes with a task that is stopping, stays for a migration, or whose service is making progress.
// Tasks whose successors have no node, keep failing or miss their deadline do not count.
func (p *planner) beingLeft() map[api.NodeID]bool {
	advances := map[api.ServiceID]bool{}
	for _, t := range p.tasks {
		svc := p.Snapshot.Services[t.ServiceID]
		switch {
		case svc == nil || t.deleted || t.Status.State.Terminal():
		case t.Desired != api.DesiredRun:
			advances[svc.ID] = true
		case t.Status.State == api.TaskPending:
			advances[svc.ID] = advances[svc.ID] || t.Meta.Created == 0 && t.NotBefore.IsZero() || t.WaitsFor != ""
		case !p.available(t) && t.NotBefore.IsZero() && p.Now.Sub(t.CreatedAt) < svc.Spec.Deadline():
			advances[svc.ID] = true
		}
	}
	busy := map[api.NodeID]bool{}
	for _, t := range p.tasks {
		if t.deleted || t.Status.State.Terminal() || t.Status.State == api.TaskPending || Kept(t.Task) || slices.Contains(p.stranded, t) {
			continue
		}
		mayMove := advances[t.ServiceID] && t.NetworkOf == ""
		if t.Desired != api.DesiredRun || p.stays[t] != nil || mayMove {
			busy[t.NodeID] = true
		}
	}
	return busy
}
