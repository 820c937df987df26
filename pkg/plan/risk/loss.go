package risk

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// loss is the rehearsal of one machine's end.
type loss struct {
	Input // before
	node  *api.Node
	// handsOver is set for a reboot: the node is drained first, and its disks return.
	handsOver bool

	after     change.Future
	hasLeader bool // afterwards
	// hit has the services with a task on the node, and those that are down until they get one there.
	hit map[api.ServiceID]bool
	// served and serving have the serving tasks before and afterwards.
	served, serving map[api.ServiceID][]*api.Task
}

// lose rehearses the sudden loss of a node.
func lose(in Input, id api.NodeID) *loss {
	l := &loss{Input: in, node: in.Snapshot.Nodes[id]}
	l.rehearse(change.Future{Input: in.Input})
	return l
}

// loseDrained rehearses the drain of a node, and then its loss.
func loseDrained(in Input, id api.NodeID) *loss {
	l := &loss{Input: in, node: in.Snapshot.Nodes[id], handsOver: true}
	drained := *l.node
	drained.Availability = api.AvailabilityDrain
	l.rehearse(change.Foresee(in.Input, []api.Change{{Node: &drained}}, nil))
	return l
}

// rehearse takes the node out of a state. Without a leader, no planner runs.
func (l *loss) rehearse(from change.Future) {
	down := []api.Change{dead(from.Snapshot.Nodes[l.node.ID])}
	l.after = from
	l.after.Snapshot = from.Snapshot.With(down)
	if l.hasLeader = l.hasQuorum(l.after.Snapshot); l.hasLeader {
		l.after = change.Foresee(from.Input, down, func(t *api.Task) bool { return l.missingImage(&t.Spec, l.Snapshot.Nodes[t.NodeID]) != nil })
		l.after.Partial = l.after.Partial || from.Partial
		for id, hadGap := range from.Gaps {
			l.after.Gaps[id] = l.after.Gaps[id] || hadGap
		}
	}
	l.served, l.serving = servingTasks(l.Snapshot), servingTasks(l.after.Snapshot)
	l.hit = servicesOn(l.Snapshot, l.node.ID)
	if l.anyAwaitsNode() {
		undisturbed := change.Foresee(l.Input.Input, nil, nil)
		l.partial = l.partial || undisturbed.Partial
		for id := range servicesOn(undisturbed.Snapshot, l.node.ID) {
			l.hit[id] = l.hit[id] || len(l.served[id]) == 0
		}
	}
}

// isPartial reports whether one of the rehearsals has ended early, so that risks may be missing.
func (l *loss) isPartial() bool { return l.partial || l.after.Partial }

func servicesOn(snap *api.Snapshot, id api.NodeID) map[api.ServiceID]bool {
	services := map[api.ServiceID]bool{}
	for _, t := range snap.Tasks {
		if t.NodeID == id && !t.IsPending() && !t.HasEnded() {
			services[t.ServiceID] = true
		}
	}
	return services
}

// anyAwaitsNode reports whether a service is down for the lack of a node. It may be about to start on the lost one.
func (l *loss) anyAwaitsNode() bool {
	for _, t := range l.Snapshot.Tasks {
		if !t.HasEnded() && !volume.IsReady(l.Snapshot, t.NodeID) && len(l.served[t.ServiceID]) == 0 {
			return true
		}
	}
	return false
}

func servingTasks(snap *api.Snapshot) map[api.ServiceID][]*api.Task {
	tasks := map[api.ServiceID][]*api.Task{}
	for _, t := range api.Sorted(snap.Tasks) {
		if t.Serves() && volume.IsReady(snap, t.NodeID) {
			tasks[t.ServiceID] = append(tasks[t.ServiceID], t)
		}
	}
	return tasks
}

// hasQuorum reports whether the ready managers of a state can elect a leader.
func (in Input) hasQuorum(snap *api.Snapshot) bool {
	voters, ready := 0, 0
	for _, n := range snap.Managers() {
		if slices.Contains(in.Voteless, n.ID) {
			continue
		}
		voters++
		if n.State == api.NodeReady {
			ready++
		}
	}
	return ready >= api.Quorum(voters)
}

// survives reports whether a node is ready after the loss.
func (l *loss) survives(id api.NodeID) bool { return id != l.node.ID && volume.IsReady(l.Snapshot, id) }

// risks returns all results of the loss. The row on a service's data also tells whether the service is down.
func (l *loss) risks() []api.Risk {
	risks := slices.Concat(l.lostLeader(), l.lostAddresses(), l.lostStores(), l.missingSetup())
	data := l.lostData()
	for _, svc := range find.Services(l.Snapshot, "") {
		if isTemporary(svc) {
			continue
		}
		outage := l.outageOf(svc)
		lost := data.risksOf(svc, outage != nil && outage.StaysDown)
		tellsOutage := func(r api.Risk) bool { return r.StaysDown && !accepts(svc, r.RiskKey) }
		if outage != nil && !slices.ContainsFunc(lost, tellsOutage) {
			risks = append(risks, *outage)
		}
		risks = append(risks, lost...)
	}
	if l.handsOver && l.isPartial() {
		risks = append(risks, api.Risk{RiskKey: api.RiskKey{Kind: api.RiskOutage}, Then: "there may be further outages: the drain takes too many steps to foresee"})
	}
	for i := range risks {
		risks[i].Nodes = []string{l.node.Hostname}
		risks[i].NodeIDs = []api.NodeID{l.node.ID}
	}
	return risks
}

// riskOf returns a risk of a service. then follows the service's name.
func riskOf(svc *api.Service, kind api.RiskKind, then, fix string) *api.Risk {
	return &api.Risk{RiskKey: api.RiskKey{Kind: kind, Service: svc.Spec.Name}, Stack: svc.Stack, Then: svc.Spec.Name + " " + then, Fix: fix}
}
