package scheduler

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// awaitsNode says why a task does not replace the absent task of its slot yet; "" if it may.
func (p *planner) awaitsNode(t *api.Task) string {
	if node := p.awaited[slotID{t.ServiceID, t.SlotKey()}]; node != nil {
		return api.AwaitsNode(node)
	}
	return ""
}

type slotID struct {
	service api.ServiceID
	api.SlotKey
}

// awaitsReport says why a task does not get node i yet; "" if it may. A node that has just returned first reports on
// its absent tasks. A task that still runs keeps its reservations and ports, and needs no successor.
func (f *fit) awaitsReport(t *api.Task, i int) string {
	for _, absent := range f.unclaimed {
		isPredecessor := absent.ServiceID == t.ServiceID && absent.SlotKey() == t.SlotKey()
		if isPredecessor || absent.NodeID == f.nodes[i].ID && f.takesRoom(f.svc) {
			return api.AwaitsReport(f.snap.Nodes[absent.NodeID])
		}
	}
	return ""
}

// expectsAbsent reports whether an absent task of a service may go on soon, because its node is back or awaited.
func (p *planner) expectsAbsent(svc *api.Service) bool {
	for slot := range p.awaited {
		if slot.service == svc.ID {
			return true
		}
	}
	return slices.ContainsFunc(p.unclaimed, func(t *api.Task) bool { return t.ServiceID == svc.ID })
}

// awaitsOrphan says why a singleton's task does not start yet; "" if it may. A node that has returned may be stopping
// a task from before the service was a singleton.
func (f *fit) awaitsOrphan(t *api.Task) string {
	if !t.Spec.Singleton {
		return ""
	}
	for _, o := range api.Sorted(f.tasksOf(f.svc)) {
		if o.Status.State == api.TaskOrphaned && !o.Spec.Singleton && f.snap.AwaitsRemoval(o) {
			return api.ReasonWaiting.Text("the end of the previous task " + f.snap.TaskName(o))
		}
	}
	return ""
}
