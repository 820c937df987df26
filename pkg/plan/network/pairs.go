package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// PairEncryption says which pairs of nodes encrypt all traffic between their tasks. Without a record, the mode is
// api.EncryptionAuto and all pairs are at api.PairClear.
type PairEncryption struct {
	Mode  api.EncryptionMode `json:"mode"`
	Steps api.PairSteps      `json:"steps"`
}

// pairRecords has one record. It is no field of api.Cluster, because a manager of 0.6.0 keeps a record, and passes it on.
var pairRecords = api.RecordKind[PairEncryption]{Name: "encryption", Shared: true}

const pairRecordID = "nodes"

// PairEncryptionOf returns what is in force. An unreadable record counts as the strictest one.
func PairEncryptionOf(view *api.Snapshot) PairEncryption {
	stored, err := pairRecords.Get(view, pairRecordID)
	switch {
	case err != nil:
		return PairEncryption{Mode: api.EncryptionOn, Steps: api.PairSteps{Public: api.PairEncrypted, Private: api.PairEncrypted}}
	case stored == nil:
		return PairEncryption{Mode: api.EncryptionAuto}
	}
	return PairEncryption{Mode: cmp.Or(stored.Mode, api.EncryptionAuto), Steps: withOldManagers(view, stored.Steps)}
}

// Put returns the change that stores e. The default needs no record.
func (e PairEncryption) Put(snap *api.Snapshot) ([]api.Change, error) {
	if e == (PairEncryption{Mode: api.EncryptionAuto}) {
		return pairRecords.Delete(snap, pairRecordID), nil
	}
	return pairRecords.Put(snap, pairRecordID, &e)
}

// PairKind divides the pairs of nodes. All pairs of a kind take their steps together.
type PairKind int

const (
	PublicPair  PairKind = iota // one of the two nodes has a public address
	PrivatePair                 // all other pairs
)

// PairKinds lists the kinds.
var PairKinds = []PairKind{PublicPair, PrivatePair}

// KindOfPair returns the kind of the pair of nodes with these addresses.
func KindOfPair(a, b netip.Addr) PairKind {
	if isPublic(a) || isPublic(b) {
		return PublicPair
	}
	return PrivatePair
}

// IsEncryptedBy reports whether a mode asks pairs of this kind to encrypt.
func (k PairKind) IsEncryptedBy(mode api.EncryptionMode) bool {
	return mode == api.EncryptionOn || (mode == api.EncryptionAuto && k == PublicPair)
}

// Step returns the kind's field of steps.
func (k PairKind) Step(steps *api.PairSteps) *api.PairStep {
	if k == PublicPair {
		return &steps.Public
	}
	return &steps.Private
}

// Nodes returns the nodes that are in a pair of this kind, sorted by ID.
func (k PairKind) Nodes(view *api.Snapshot) []*api.Node {
	all := slices.DeleteFunc(api.Sorted(view.Nodes), func(n *api.Node) bool { return !HasAddr(n) })
	private := slices.DeleteFunc(slices.Clone(all), func(n *api.Node) bool { return isPublic(n.Addr) })
	switch {
	case k == PublicPair && len(all) > 1 && len(private) < len(all):
		return all
	case k == PrivatePair && len(private) > 1:
		return private
	}
	return nil
}

// StepOf returns the step of two nodes, which may be nil.
func (e PairEncryption) StepOf(a, b *api.Node) api.PairStep {
	if e.Steps == (api.PairSteps{}) || !HasAddr(a) || !HasAddr(b) || a.ID == b.ID {
		return api.PairClear
	}
	if IsTooOldForPairs(a) || IsTooOldForPairs(b) {
		return api.PairClear
	}
	return *KindOfPair(a.Addr, b.Addr).Step(&e.Steps)
}

// Peers returns the nodes with which a node keeps a WireGuard session, in no order.
func (e PairEncryption) Peers(view *api.Snapshot, n *api.Node) (peers []*api.Node) {
	for _, other := range view.Nodes {
		if e.StepOf(n, other) >= api.PairTries {
			peers = append(peers, other)
		}
	}
	return peers
}

// HasPeers reports whether a node keeps a WireGuard session with another. Its tasks must then leave room for WireGuard.
func HasPeers(view *api.Snapshot, node api.NodeID) bool {
	e := PairEncryptionOf(view)
	if e.Steps == (api.PairSteps{}) {
		return false
	}
	for _, other := range view.Nodes {
		if e.StepOf(view.Nodes[node], other) >= api.PairTries {
			return true
		}
	}
	return false
}

// UsesWireGuard reports whether the nodes need WireGuard devices, for an encrypted network or for a pair.
func UsesWireGuard(view *api.Snapshot) bool {
	steps := PairEncryptionOf(view).Steps
	isUsed := func(k PairKind) bool { return *k.Step(&steps) >= api.PairTries && len(k.Nodes(view)) > 0 }
	return view.Encrypts() || slices.ContainsFunc(PairKinds, isUsed)
}

// ReachesLivePeers reports whether a node has a session with each of its peers that is not down, by the keys of an epoch.
func (e PairEncryption) ReachesLivePeers(view *api.Snapshot, n *api.Node, epoch uint64) bool {
	peers := e.Peers(view, n)
	if len(peers) == 0 {
		return true
	}
	trial := n.TunnelTrial(epoch)
	if !isComplete(trial, len(peers)) {
		return false
	}
	return !slices.ContainsFunc(peers, func(peer *api.Node) bool {
		return peer.State == api.NodeReady && slices.Contains(trial.Silent, peer.ID)
	})
}
