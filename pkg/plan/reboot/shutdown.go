package reboot

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Notice is what a node tells the leader about its shutdown. The node repeats it while the leader says to wait.
type Notice struct {
	Node api.NodeID `json:"node"`
	Kind NoticeKind `json:"kind"`
	Task api.TaskID `json:"task,omitempty"` // for Halted
}

// NoticeKind is a step of a shutdown.
type NoticeKind string

const (
	Announce NoticeKind = "announce"  // moves nothing, because the other machines may be about to announce the same
	HandOver NoticeKind = "hand-over" // drains the node, if another one stays
	Halted   NoticeKind = "halted"    // one task has ended, and its dependencies may stop
	Leave    NoticeKind = "leave"     // the node's tasks have ended
	Return   NoticeKind = "return"    // another daemon runs on the machine
)

// PlanNotice returns the changes for a notice of a member.
func PlanNotice(snap *api.Snapshot, notice *Notice) (changes []api.Change, err error) {
	n := snap.Nodes[notice.Node]
	switch notice.Kind {
	case Return:
		if !ShutsDown(snap, n.ID) {
			return nil, nil
		}
		return PlanReturn(snap, n.ID), nil
	case Announce:
		changes, err = planPhase(snap, n.ID, Announced)
	case HandOver:
		if anyStays(snap, n.ID) && !keepsDataByStaying(snap, n.ID) {
			changes, err = planHandover(snap, n)
		}
	case Halted:
		changes, err = planHalted(snap, n.ID, notice.Task)
	case Leave:
		changes, err = planPhase(snap, n.ID, Leaving)
	default:
		return nil, api.Errorf(api.CodeInvalid, "unknown step of a shutdown %q: upgrade all managers", notice.Kind)
	}
	return changes, err
}

// planHandover drains a node. It pauses the other nodes that shut down, so that no task moves there.
func planHandover(snap *api.Snapshot, leaving *api.Node) ([]api.Change, error) {
	changes, err := planAvailability(snap, leaving, Announced, api.AvailabilityDrain)
	if err != nil {
		return nil, err
	}
	for _, n := range find.ReadyNodes(snap, func(n *api.Node) bool { return n != leaving && ShutsDown(snap, n.ID) }) {
		paused, err := planAvailability(snap, n, PhaseOf(snap, n.ID), api.AvailabilityPause)
		if err != nil {
			return nil, err
		}
		changes = append(changes, paused...)
	}
	return changes, nil
}

// anyStays reports whether a node other than this one could take tasks, and keep them.
func anyStays(snap *api.Snapshot, but api.NodeID) bool {
	return slices.ContainsFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool {
		return n.ID != but && n.TakesTasks() && !ShutsDown(snap, n.ID)
	})
}

// quickLease is a lease that ends during any reboot.
const quickLease = 15 * time.Second

// keepsDataByStaying reports whether a drain would part a task from files that it keeps without one. Not all anonymous
// volumes and paths hold their task. But nothing replaces another task while its lease lasts, or
// while the cluster has no leader.
func keepsDataByStaying(snap *api.Snapshot, id api.NodeID) bool {
	staying := find.ReadyNodes(snap, func(n *api.Node) bool { return find.IsManager(n) && n.ID != id && !ShutsDown(snap, n.ID) })
	if len(staying) >= api.Quorum(len(snap.Managers())) && snap.Cluster.LeaseTimeout <= quickLease {
		return false
	}
	return slices.ContainsFunc(api.Sorted(snap.Tasks), func(t *api.Task) bool {
		if t.NodeID != id || t.Slot == 0 || t.HasEnded() {
			return false
		}
		svc := snap.Services[t.ServiceID]
		waitsForNode := svc != nil && len(home.Of(snap, svc, t.Slot)) > 0
		hasFiles := t.Status.AnonymousData() != "" || len(change.WritablePaths(&api.ServiceSpec{Task: t.Spec})) > 0
		return hasFiles && !waitsForNode
	})
}

// Awaited says why a node should wait after a notice, or returns "".
func Awaited(in change.Input, notice *Notice) string {
	snap := in.Snapshot
	switch n := snap.Nodes[notice.Node]; {
	case n == nil:
	case notice.Kind == HandOver && n.Availability == api.AvailabilityDrain && anyStays(snap, n.ID):
		return HandoverLeft(in, notice.Node)
	case notice.Kind == Leave:
		return stillNeeded(snap, notice.Node)
	}
	return ""
}

// stillNeeded says why a node without tasks should stay a little longer, or returns "". The last writes of a mirrored
// database need its second copy or a leader, so machines that shut down together wait for each other's tasks.
func stillNeeded(snap *api.Snapshot, id api.NodeID) string {
	for _, n := range find.ReadyNodes(snap, find.AnyNode) {
		if n.ID != id && PhaseOf(snap, n.ID) == Announced {
			return n.Hostname + " shuts down too, and still has tasks"
		}
	}
	for _, m := range mirrorsOf(snap) {
		if m.Second.Node == id && m.Current && volume.IsMounted(m) && GoesOnWithout(snap, m, id) {
			return "the writes to " + m.Volume + " still wait for this node"
		}
	}
	return ""
}

// GoesOnWithout reports whether a mirror's primary should end its link to a node that is about to be off. That needs a
// leader, which the cluster may lack afterwards. If both machines shut down, both copies stay current.
func GoesOnWithout(snap *api.Snapshot, m *api.Mirror, id api.NodeID) bool {
	return PhaseOf(snap, id) == Leaving && volume.IsReady(snap, m.Primary.Node) && !ShutsDown(snap, m.Primary.Node)
}
