package risk

import (
	"fmt"
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

// outageOf returns what the loss does to the clients of a service, or nil if it does nothing.
func (l *loss) outageOf(svc *api.Service) *api.Risk {
	served, serving := l.served[svc.ID], l.serving[svc.ID]
	if change.Completes(l.Snapshot, svc) {
		return nil
	}
	if why := l.needsLeader(svc); why != "" && len(serving) > 0 {
		return staysDown(svc, why, l.quorumFix())
	}
	switch {
	case !l.hit[svc.ID], svc.Spec.Mode == api.ModeReplicated && svc.Spec.Replicas == 0, l.after.Partial && len(serving) == 0:
		return nil
	case len(serving) == 0:
		why, fix := l.obstacle(svc)
		return staysDown(svc, why, fix)
	case l.after.Gaps[svc.ID] && l.node.State == api.NodeReady:
		return riskOf(svc, api.RiskRestart, "is down until it has started on "+find.Hostname(l.Snapshot, serving[0].NodeID), l.restartFix(svc))
	case len(serving) < min(len(served), svc.Spec.Replicas) && !svc.Spec.Mode.Global() && l.hasLeader && !l.after.Partial:
		why, fix := l.obstacle(svc)
		return riskOf(svc, api.RiskFewerReplicas, fmt.Sprintf("runs %d of %d replicas: %s", len(serving), svc.Spec.Replicas, why), fix)
	}
	return nil
}

func staysDown(svc *api.Service, why, fix string) *api.Risk {
	r := riskOf(svc, api.RiskOutage, "stays down: "+why, fix)
	r.StaysDown = true
	return r
}

// needsLeader says why the tasks on other nodes stop working if the loss ends the quorum, or returns "".
func (l *loss) needsLeader(svc *api.Service) string {
	switch {
	case l.hasLeader:
		return ""
	case svc.Spec.Task.Singleton:
		return "a singleton stops without a leader"
	case l.handsOver:
		return ""
	}
	for _, m := range mirrorsOf(l.Snapshot, svc) {
		if m.Current && m.Second.Node == l.node.ID {
			return "its writes to " + m.Volume + " hang without a leader"
		}
	}
	return ""
}

func mirrorsOf(snap *api.Snapshot, svc *api.Service) (mirrors []*api.Mirror) {
	for _, mount := range svc.Spec.Task.Mounts {
		if m, _ := api.Mirrors.Get(snap, mount.Source); m != nil { // the mirrors report an unreadable record
			mirrors = append(mirrors, m)
		}
	}
	return mirrors
}

// obstacle says why the node's tasks of a service have no successors that serve, and what would help.
func (l *loss) obstacle(svc *api.Service) (why, fix string) {
	const suitableNode = "another node that suits it"
	end := l.after.Snapshot
	switch {
	case len(end.Nodes) == 1:
		return "there is no other node", l.quorumFix()
	case !l.hasLeader && !l.handsOver:
		return "no leader replaces it", l.quorumFix()
	case svc.Spec.Task.NetworkMode.Owner() != "":
		return "it runs beside " + svc.Spec.Task.NetworkMode.Owner(), "protect that service"
	}
	for _, t := range api.Sorted(end.Tasks) {
		if t.ServiceID != svc.ID || !t.IsPending() {
			continue
		}
		switch name, _ := scheduler.Awaits(end, t, l.after.Now); {
		case path.IsAbs(name):
			return "it waits for the node with its files in " + name, "keep them in a mirrored volume"
		case name != "":
			return l.volumeObstacle(svc, name)
		}
		return t.Reason, suitableNode
	}
	if why, fix := l.imageObstacle(svc); why != "" {
		return why, fix
	}
	return "no other node runs it", suitableNode
}

// volumeObstacle is obstacle for a task that waits for a node with its volume.
func (l *loss) volumeObstacle(svc *api.Service, name string) (why, fix string) {
	m, _ := api.Mirrors.Get(l.Snapshot, name)
	if m == nil {
		why = "its volume " + name + " is on no node that could run it"
		if accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: name}) {
			return why, "x-orch.cache, to start with an empty volume"
		}
		return why, l.newMirrorFix(svc)
	}
	if second := l.Snapshot.Nodes[m.Second.Node]; second != nil && second.Availability != api.AvailabilityActive {
		return "the second copy of " + name + " is on " + second.Hostname + ", which takes no tasks", "`orch node activate " + second.Hostname + "`"
	}
	return "no other node can run it with the mirror " + name, "mirror all its volumes, and keep room for it on a second node"
}

// restartFix says what would keep a service up. It returns "" for a service that must run only once.
func (l *loss) restartFix(svc *api.Service) string {
	hasOwnData := func(t *api.Task) bool { return t.Status.AnonymousVolumes != "" }
	switch {
	case !change.MayRunTwice(svc), len(mirrorsOf(l.Snapshot, svc)) > 0, slices.ContainsFunc(l.served[svc.ID], hasOwnData):
		return ""
	case svc.Spec.Task.NetworkMode.Owner() != "":
		return ""
	case svc.Spec.Replicas > 1:
		return "`orch rebalance`"
	}
	return secondReplica
}

const secondReplica = "a second replica"

func (l *loss) lostLeader() []api.Risk {
	if l.hasLeader || l.node.State != api.NodeReady {
		return nil
	}
	then := "the cluster has no leader, and replaces no task"
	if !l.hasQuorum(l.Snapshot) {
		then = "the cluster still has no leader, and replaces no task"
	}
	return []api.Risk{{RiskKey: api.RiskKey{Kind: api.RiskNoLeader}, Then: then, Fix: l.quorumFix()}}
}

// quorumFix says how the cluster gets a quorum that outlives the node.
func (l *loss) quorumFix() string {
	var missing, workers []string
	for _, n := range find.Nodes(l.Snapshot) {
		switch isReady := n.State == api.NodeReady; {
		case find.IsManager(n) && (!isReady || slices.Contains(l.Voteless, n.ID)):
			missing = append(missing, n.Hostname)
		case !find.IsManager(n) && isReady:
			workers = append(workers, n.Hostname)
		}
	}
	switch lacking := 3 - len(l.Snapshot.Managers()); {
	case !l.hasQuorum(l.Snapshot): // no node can be promoted or added
		return "restore the quorum: `orch top` says how"
	case lacking <= 0:
		return "wait for " + overview.Enumerate(missing, "and")
	case lacking <= len(workers):
		return "`orch node promote " + shell.Words(workers[:lacking]) + "`"
	}
	return "three managers: `orch node add USER@HOST`"
}

// lostAddresses returns the floating addresses that no other node may hold.
func (l *loss) lostAddresses() (risks []api.Risk) {
	for _, a := range l.Addresses {
		takesOver := func(n *api.Node) bool { return l.survives(n.ID) && slices.Contains(a.Eligible, n.Hostname) }
		if slices.Contains(a.Eligible, l.node.Hostname) && len(find.ReadyNodes(l.Snapshot, takesOver)) == 0 {
			risks = append(risks, api.Risk{
				RiskKey: api.RiskKey{Kind: api.RiskOutage, Address: a.Addr.String()},
				Then:    "the address " + a.Addr.String() + " does not answer", Fix: "let another node hold it: see `orch address ls`",
			})
		}
	}
	return risks
}
