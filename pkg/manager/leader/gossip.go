package leader

import (
	"io"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// gossipStepWait limits each step in the replacement of the gossip key, so that no worker can keep an old key in use.
// A node that misses a step gets the keys with the answer to its next report.
const gossipStepWait = 20 * time.Second

// Rekeying returns the ready nodes that have not reported the cluster's gossip keys, sorted by ID.
// A node that is down gets the keys from a manager when it returns.
func Rekeying(snap *api.Snapshot) []*api.Node {
	ring := api.GossipRingID(snap.Cluster.GossipRing())
	return slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool {
		return n.State != api.NodeReady || n.Info.GossipRing == ring
	})
}

// BeginGossipKey starts the replacement of the gossip key. In the first step all nodes receive the
// new key, but still encrypt with the old one. The key takes the place of one that nobody encrypts with yet.
func BeginGossipKey(snap *api.Snapshot, key []byte, now time.Time) []api.Change {
	next := *snap.Cluster
	next.NextGossipKey = key
	next.GossipStepUntil = now.Add(gossipStepWait)
	return []api.Change{{Cluster: &next}}
}

// planGossipKey starts a replacement at the end of the key's life. It takes the next step once all
// ready nodes have completed the previous one, or after gossipStepWait.
func planGossipKey(snap *api.Snapshot, now time.Time, rand io.Reader) []api.Change {
	step := snap.Cluster.GossipStep()
	if step == "" {
		if len(snap.Cluster.GossipKey) == 0 || now.Before(snap.Cluster.GossipKeySince.Add(snap.Cluster.GossipLife())) {
			return nil
		}
		return BeginGossipKey(snap, api.NewGossipKey(rand), now)
	}
	next := *snap.Cluster
	switch waits := len(Rekeying(snap)) > 0; {
	case waits && next.GossipStepUntil.IsZero(): // a step of version 0.5 has no end
		next.GossipStepUntil = now.Add(gossipStepWait)
		return []api.Change{{Cluster: &next}}
	case waits && now.Before(next.GossipStepUntil):
		return nil
	}
	if step == api.GossipUses {
		next.OldGossipKey = nil
	} else {
		next.GossipKey, next.OldGossipKey, next.NextGossipKey, next.GossipKeySince = next.NextGossipKey, next.GossipKey, nil, now
	}
	next.GossipStepUntil = time.Time{}
	if next.GossipStep() != "" {
		next.GossipStepUntil = now.Add(gossipStepWait)
	}
	return []api.Change{{Cluster: &next}}
}
