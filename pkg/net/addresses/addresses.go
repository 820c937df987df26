// Package addresses is the feature of floating addresses. The managers store the list. The nodes choose the holders
// among themselves, so an address needs no leader.
//
//   - keeper.go is each node's loop. It connects package addressholder with gossip, and with the kernel (kernel.go).
//   - takeover.go brings the open connections of a claimed address. The kernel gets the address afterwards.
//   - drain.go says when a drained node hands its addresses over, and host_ports.go which nodes answer more ports.
//   - setup.go has what the loop needs from the cluster's state, and keeps it for the next daemon.
//   - conflicts.go notices other machines that take an address later.
//   - commands.go answers `orch address`, and list.go describes the addresses and their problems.
package addresses

import (
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

// records has the floating addresses, with the address as the ID.
var records = api.RecordKind[api.FloatingAddress]{Name: network.FloatingKind, Shared: true}

// New returns the feature of the node that has this keeper.
func New(k *Keeper) feature.Feature {
	return feature.Feature{
		Name: "floating addresses",
		Check: func(p *change.Plan) error {
			warnAbsent(p)
			return warnStranded(p)
		},
		Problems: func(snap *api.Snapshot, now time.Time) []api.Problem {
			return append(k.problems(snap, now), absentProblems(snap)...)
		},
		RunLeader: k.watchConflicts,
		RunNode:   k.run,
		ServeNode: func(mux *rpc.Mux) {
			rpc.Serve(mux, api.CallProbeAddress, k.examine)
			rpc.Serve(mux, api.CallTakeAddress, k.take)
			rpc.Serve(mux, api.CallFollowHolder, k.cfg.Flows.FollowHolder)
		},
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, k}
			rpc.Serve(mux, api.CallAddresses, s.list)
			rpc.Serve(mux, api.CallAddAddress, s.add)
			rpc.Serve(mux, api.CallRemoveAddress, s.remove)
			rpc.Serve(mux, api.CallMoveAddress, s.move)
		},
	}
}

// List returns the cluster's floating addresses, sorted.
func List(snap *api.Snapshot) ([]api.FloatingAddress, error) {
	all, err := records.All(snap)
	var list []api.FloatingAddress
	for _, a := range all {
		list = append(list, *a)
	}
	slices.SortFunc(list, func(a, b api.FloatingAddress) int { return a.Addr.Compare(b.Addr) })
	return list, err
}

// PlanRemoveAll removes all addresses, for a rehearsal. So no node announces one, whatever its version.
func PlanRemoveAll(snap *api.Snapshot) (changes []api.Change, _ error) {
	list, err := List(snap)
	for _, a := range list {
		changes = append(changes, records.Delete(snap, a.Addr.String())...)
	}
	return changes, err
}

// Entrances returns the ready nodes that are not drained and have all these labels, by hostname. Without labels
// it follows network.Entrances.
func Entrances(snap *api.Snapshot, labels map[string]string) []*api.Node {
	return find.ReadyNodes(snap, func(n *api.Node) bool { return excluded(snap, n, labels) == "" })
}

// warnStranded warns about a change of nodes that leaves an address without a node that may hold it.
func warnStranded(p *change.Plan) error {
	list, _ := List(p.After()) // problems reports the error
	for _, a := range list {
		if len(Entrances(p.Before(), a.Labels)) > 0 && len(Entrances(p.After(), a.Labels)) == 0 {
			p.Warn("no other node may hold the floating address %s, so it will not answer: see `orch address ls`", a.Addr)
		}
	}
	return nil
}

// Holders returns the holder of each address that has one, as this node knows it. The channel is closed when the
// holders, or the nodes that can hold an address, change. An address has no holder for a moment while it moves, and
// while the daemon starts.
func (k *Keeper) Holders() (map[netip.Addr]api.NodeID, <-chan struct{}) {
	status, changed := k.status()
	holders := make(map[netip.Addr]api.NodeID)
	for addr, s := range status {
		if len(s.Holders) > 0 {
			holders[addr] = s.Holders[0].Node
		}
	}
	return holders, changed
}

// Reasons why a node cannot hold an address. Each completes a sentence that begins with the node's name.
const (
	isDrained  = "is drained"
	lacksLabel = "lacks a label of the address"
	noEntrance = "is not an entrance"
	noSubnet   = "has no interface in the address's subnet"
	isSilent   = "does not respond, or does not have the cluster's state"
)

// excluded returns why a node's settings keep an address with these labels away, or "".
func excluded(snap *api.Snapshot, n *api.Node, labels map[string]string) string {
	if !network.MayHold(snap, n, labels) {
		if len(labels) == 0 {
			return noEntrance
		}
		return lacksLabel
	}
	if n.Availability == api.AvailabilityDrain {
		return isDrained
	}
	return ""
}
