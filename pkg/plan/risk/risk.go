// Package risk says what the loss of a machine would cost. It is a planner. It has no rules of its own for what moves
// where: it marks a node as down in a copy of the state, and lets the leader's planners run (change.Foresee).
//
//	risk.go       the input, and the forecast of all nodes
//	loss.go       the rehearsal of one loss
//	outages.go    the services and addresses that are down afterwards
//	down.go       the services that are down already
//	data.go       the data that is gone, and its backups
//	files.go      whether a volume has what its services write
//	setup.go      what the cluster lacks, whichever machine is lost
//	unknown.go    what the forecast cannot know
//	accept.go     the risks that users have accepted
//	report.go     merges, selects and sums up risks
//	reboots.go    the same forecast for machines that hand over first
//	override.go   the compose file that protects a stack; override_mounts.go has its mounts
//	convert.go    the named volumes that this file gives to directories and anonymous volumes
package risk

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

// Input is everything that a forecast depends on.
type Input struct {
	change.Input
	Facts

	partial bool // the state is from a rehearsal that has ended early
}

// atEndOf returns the input at the end of a rehearsal.
func (in Input) atEndOf(future change.Future) Input {
	in.Input, in.partial = future.Input, in.partial || future.Partial
	return in
}

// Facts are what the state does not tell, or tells only a feature.
type Facts struct {
	// Voteless has the managers that are catching up. Silent has the nodes that do not report, but still have a lease.
	Voteless, Silent []api.NodeID
	// Holders has the nodes that have each of PinnedImages.
	Holders   map[api.NamedPin][]api.NodeID
	Addresses []api.AddressEntry
	Stores    []Store
	// FailingBackups has the mirrored volumes whose last attempt at a backup has failed.
	FailingBackups []string
	// Notifies is set if a target gets messages. Heartbeat is set if a target notices their absence.
	Notifies, Heartbeat bool
	// Unanswered has the hostnames of the nodes that have not told which images they have.
	Unanswered []string
}

// Store is a store of backups.
type Store struct {
	Name string
	// Node has the store's files. It is empty if the store seems to be outside the cluster.
	Node api.NodeID
	// Service is the name of the service that serves the store, if the cluster has it.
	Service string
	// Unsure is set if the store may be inside the cluster, but its machine is not known.
	Unsure bool
}

// Forecast says what the loss of each of these nodes would cost now.
func Forecast(in Input, nodes []*api.Node) *api.RiskReport {
	report := &api.RiskReport{At: in.Now, Unknown: openQuestions(in), NoQuorum: !in.hasQuorum(in.Snapshot), Down: downServices(in.Snapshot)}
	var all []api.Risk
	for _, n := range nodes {
		l := lose(in.withoutGoing(n.ID), n.ID)
		all = append(all, l.risks()...)
		report.Nodes = append(report.Nodes, api.NodeRisk{ID: n.ID, Hostname: n.Hostname, Partial: l.isPartial()})
		if l.isPartial() {
			report.Unknown = append(report.Unknown, api.OpenQuestion{Text: "all results of the loss of " + n.Hostname + ": it takes too many steps"})
		}
	}
	if len(nodes) == len(in.Snapshot.Nodes) {
		all = append(all, missingBackups(in)...)
	}
	report.Risks = merged(in.Snapshot, all)
	judgeNodes(report)
	return report
}

// withoutGoing returns the input with the other machines down that are silent, or about to reboot.
func (in Input) withoutGoing(but api.NodeID) Input {
	var changes []api.Change
	for _, n := range find.ReadyNodes(in.Snapshot, find.AnyNode) {
		if n.ID != but && (slices.Contains(in.Silent, n.ID) || reboot.PhaseOf(in.Snapshot, n.ID) != "") {
			changes = append(changes, dead(n))
		}
	}
	in.Snapshot = in.Snapshot.With(changes)
	return in
}

// dead returns the change that the leader makes when it has given a machine up.
func dead(n *api.Node) api.Change {
	next := *n
	next.State, next.Absence = api.NodeDown, ""
	next.AwaitedUntil = time.Time{}
	return api.Change{Node: &next}
}

// usersServices returns the services that users have asked for, by name.
func usersServices(snap *api.Snapshot) []*api.Service {
	return slices.DeleteFunc(find.Services(snap, ""), func(svc *api.Service) bool { return isClustersOwn(svc) || isTemporary(svc) })
}

// isClustersOwn reports whether the leader keeps a service for the clients of others. svc may be nil.
func isClustersOwn(svc *api.Service) bool { return svc.Editable() != nil }

// isTemporary reports whether a service exists only for a command, a test restore, or a step of another service.
func isTemporary(svc *api.Service) bool {
	return svc.Spec.Task.Attended != nil || svc.Spec.PreStartStep != nil || strings.HasPrefix(svc.Spec.Name, api.ScratchPrefix)
}
