package network

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Obstacle is why pairs of nodes are not at the step that the mode asks for.
type Obstacle struct {
	Why string
	Do  string // empty: the obstacle ends by itself
}

func (o Obstacle) String() string {
	if o.Do == "" {
		return o.Why
	}
	return o.Why + ": " + o.Do
}

// orTurnOff ends the advice for a cluster that cannot encrypt.
const orTurnOff = "; or accept unencrypted traffic with `orch cluster update --encryption off`"

// PlanPairs takes each kind of pair one step towards the mode's goal, unless it has an Obstacle. It rests on the nodes'
// reports alone, so a new leader continues.
func PlanPairs(snap *api.Snapshot) []api.Change {
	e := PairEncryptionOf(snap)
	next := e
	for _, k := range PairKinds {
		step, goal := k.Step(&next.Steps), e.goal(k)
		switch {
		case *step == goal || e.obstacle(snap, k) != nil:
		case *step > goal:
			*step--
		case len(k.Nodes(snap)) > 0: // otherwise the first pair begins at the goal: see AdmitToPairs
			*step++
		}
	}
	changes, _ := next.Put(snap) // fails only for the record of a newer version, which stays as it is
	return changes
}

// PairObstacle returns why the pairs do not follow the mode yet, or nil if they do.
func PairObstacle(snap *api.Snapshot) *Obstacle {
	e := PairEncryptionOf(snap)
	var passing *Obstacle
	for _, k := range PairKinds {
		found := e.obstacle(snap, k)
		switch {
		case found != nil && found.Do != "":
			return found
		case found != nil:
			passing = found
		case passing == nil && *k.Step(&e.Steps) != e.goal(k) && len(k.Nodes(snap)) > 0:
			passing = &Obstacle{Why: "the nodes take their next step"}
		}
	}
	return passing
}

func (e PairEncryption) goal(k PairKind) api.PairStep {
	if k.IsEncryptedBy(e.Mode) {
		return api.PairEncrypted
	}
	return api.PairClear
}

// obstacle returns why the pairs of a kind must stay at their step, or nil.
func (e PairEncryption) obstacle(snap *api.Snapshot, k PairKind) *Obstacle {
	step, goal := *k.Step(&e.Steps), e.goal(k)
	nodes := k.Nodes(snap)
	if len(nodes) == 0 {
		return nil
	}
	if old := namesWhere(nodes, IsTooOldForPairs); old != "" && goal == api.PairEncrypted {
		return &Obstacle{fmt.Sprintf("orch %s on %s cannot encrypt it", api.OldestRelease, old), "run `orch cluster upgrade`"}
	}
	isBeginning := goal == api.PairEncrypted && step < api.PairSends
	if lacks := lackOf(nodes); lacks != "" && isBeginning {
		return &Obstacle{lacks, "give that node a kernel with WireGuard" + orTurnOff}
	}
	isBehind := func(n *api.Node) bool {
		if n.State != api.NodeReady || IsTooOldForPairs(n) { // a node that is down gets the present step when it returns
			return false
		}
		var reported api.PairSteps
		if n.Info.Encryption != nil {
			reported = n.Info.Encryption.Steps
		}
		return *k.Step(&reported) != step
	}
	if behind := namesWhere(nodes, isBehind); behind != "" {
		return &Obstacle{Why: "waiting for " + behind}
	}
	if isBeginning && step == api.PairTries {
		return e.failedTrial(snap, k, nodes)
	}
	return nil
}

// failedTrial returns why not all pairs of a kind have shown that they can encrypt, or nil.
func (e PairEncryption) failedTrial(snap *api.Snapshot, k PairKind, nodes []*api.Node) *Obstacle {
	if down := namesWhere(nodes, func(n *api.Node) bool { return n.State != api.NodeReady }); down != "" {
		return &Obstacle{"WireGuard cannot be tested with a node that is down: " + down, "start that node, or remove it with `orch node rm`"}
	}
	epoch := snap.Cluster.TunnelEpoch
	isOfKind := func(a, b *api.Node) bool { return KindOfPair(a.Addr, b.Addr) == k }
	if a, b := silentPair(snap, epoch, isOfKind); a != nil {
		return &Obstacle{noSession(a, b), OpenTunnelPorts + orTurnOff}
	}
	for _, n := range nodes {
		trial := n.TunnelTrial(epoch)
		isPeer := func(id api.NodeID) bool { return snap.Nodes[id] != nil && isOfKind(n, snap.Nodes[id]) }
		if !isComplete(trial, len(e.Peers(snap, n))) || slices.ContainsFunc(trial.Silent, isPeer) {
			return &Obstacle{Why: "waiting for the WireGuard sessions of " + n.Hostname}
		}
		if at := slices.IndexFunc(trial.LosesFragments, isPeer); at >= 0 && e.Mode != api.EncryptionOn {
			return &Obstacle{
				fmt.Sprintf("IP fragments from %s do not reach %s, so encryption would lose the largest packets of open connections, of UDP, and of IPv6 below an MTU of 1390",
					snap.Nodes[trial.LosesFragments[at]].Hostname, n.Hostname),
				"let IP fragments pass the firewalls between the nodes; or accept that loss with `orch cluster update --encryption on`",
			}
		}
	}
	return nil
}

// BrokenPairs returns why pairs that send through WireGuard lose their packets, or cannot replace their keys. It is nil
// if they work.
func BrokenPairs(snap *api.Snapshot) *Obstacle {
	e := PairEncryptionOf(snap)
	for _, k := range PairKinds {
		if *k.Step(&e.Steps) < api.PairSends {
			continue
		}
		if lacks := lackOf(k.Nodes(snap)); lacks != "" {
			return &Obstacle{lacks + "; its tasks and those of other nodes cannot reach each other", "give that node a kernel with WireGuard" + orTurnOff}
		}
	}
	sends := func(a, b *api.Node) bool { return e.StepOf(a, b) >= api.PairSends }
	if a, b := silentPair(snap, snap.Cluster.TunnelEpoch, sends); a != nil {
		return &Obstacle{noSession(a, b) + ", so their tasks cannot reach each other", OpenTunnelPorts + orTurnOff}
	}
	if a, b := silentPair(snap, snap.Cluster.TunnelEpoch+1, sends); a != nil {
		return &Obstacle{noSession(a, b) + " on the port of their next keys, so the old keys stay in use", OpenTunnelPorts}
	}
	return nil
}

// OpenTunnelPorts is the advice for nodes that get no WireGuard session.
var OpenTunnelPorts = fmt.Sprintf("open UDP ports %d and %d between the nodes, also in the provider's firewall", api.TunnelPort, api.TunnelPort+1)

func noSession(a, b *api.Node) string {
	return fmt.Sprintf("%s and %s get no WireGuard session", a.Hostname, b.Hostname)
}

// silentPair returns a pair of ready nodes that counts, in which each node reports the other as silent. One report is not
// enough, because it may be older than the other node's return.
func silentPair(snap *api.Snapshot, epoch uint64, counts func(a, b *api.Node) bool) (a, b *api.Node) {
	silentAt := func(n *api.Node) []api.NodeID {
		if n == nil || n.State != api.NodeReady || n.TunnelTrial(epoch) == nil {
			return nil
		}
		return n.TunnelTrial(epoch).Silent
	}
	for _, a := range api.Sorted(snap.Nodes) {
		for _, id := range silentAt(a) {
			if b := snap.Nodes[id]; slices.Contains(silentAt(b), a.ID) && counts(a, b) {
				return a, b
			}
		}
	}
	return nil, nil
}

// isComplete reports whether a trial, which may be nil, has a result for each of a node's peers.
func isComplete(trial *api.TunnelTrial, peers int) bool {
	return trial != nil && trial.Peers == peers && trial.Reached+len(trial.Silent) == peers
}

// lackOf names the first node that has reported that it lacks WireGuard, with the reason. It is empty if there is none.
func lackOf(nodes []*api.Node) string {
	for _, n := range nodes {
		if n.Info.Encryption != nil && n.Info.Encryption.Lacks != "" {
			return fmt.Sprintf("node %s cannot encrypt (%s)", n.Hostname, n.Info.Encryption.Lacks)
		}
	}
	return ""
}

// namesWhere returns the sorted hostnames of some nodes, as text.
func namesWhere(nodes []*api.Node, is func(*api.Node) bool) string {
	var names []string
	for _, n := range nodes {
		if is(n) {
			names = append(names, n.Hostname)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
