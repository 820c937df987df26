package network

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// SetPairMode returns the change that stores a mode. PlanPairs then takes the steps.
func SetPairMode(snap *api.Snapshot, mode api.EncryptionMode) ([]api.Change, error) {
	if err := mode.Validate(); err != nil {
		return nil, err
	}
	if lacks := lackOf(api.Sorted(snap.Nodes)); lacks != "" && mode == api.EncryptionOn {
		return nil, api.Errorf(api.CodeConflict, "%s: give that node a kernel with WireGuard first", lacks)
	}
	e := PairEncryptionOf(snap)
	e.Mode = mode
	return e.Put(snap)
}

// AdmitToPairs refuses a joining node if one of its pairs must encrypt and cannot. If these are the first pairs of their
// kind, it returns the change that makes them begin at api.PairEncrypted: they have no traffic to lose.
func AdmitToPairs(snap *api.Snapshot, joining *api.Node) ([]api.Change, error) {
	e := PairEncryptionOf(snap)
	others := slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool { return n.ID == joining.ID })
	isUpgraded := !slices.ContainsFunc(others, IsTooOldForPairs)
	for _, k := range PairKinds {
		peers := slices.DeleteFunc(slices.Clone(others), func(n *api.Node) bool { return KindOfPair(n.Addr, joining.Addr) != k })
		if len(peers) == 0 || !k.IsEncryptedBy(e.Mode) {
			continue
		}
		if isUpgraded && len(k.Nodes(snap)) == 0 {
			*k.Step(&e.Steps) = api.PairEncrypted
		}
		mustEncrypt := []*api.Node{joining}
		if *k.Step(&e.Steps) >= api.PairSends {
			mustEncrypt = append(mustEncrypt, peers...)
		}
		if lacks := lackOf(mustEncrypt); lacks != "" {
			return nil, api.Errorf(api.CodeConflict, "%s, but %s: give that node a kernel with WireGuard%s on a manager", WhyEncrypted(e.Mode), lacks, orTurnOff)
		}
		if isUpgraded && IsTooOldForPairs(joining) {
			return nil, api.Errorf(api.CodeConflict, "%s, but orch %s on node %s cannot: %s%s on a manager",
				WhyEncrypted(e.Mode), api.OldestRelease, joining.Hostname, api.UpgradeOldNode, orTurnOff)
		}
	}
	return e.Put(snap)
}

// WhyEncrypted begins a refusal with the rule of a mode that encrypts.
func WhyEncrypted(mode api.EncryptionMode) string {
	if mode == api.EncryptionOn {
		return "this cluster encrypts all traffic between nodes"
	}
	return "nodes encrypt the traffic to and from a node with a public address"
}
