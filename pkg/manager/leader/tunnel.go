package leader

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// planTunnelKeys starts a replacement of the nodes' WireGuard keys at the end of their life. It
// takes the next step once all live nodes have the previous one in their kernels, up to index
// acked. It does not wait for nodes that cannot encrypt.
func planTunnelKeys(snap *api.Snapshot, acked api.Index, now time.Time) []api.Change {
	if !network.UsesWireGuard(snap) {
		return nil
	}
	c := snap.Cluster
	next := *c
	switch {
	case c.TunnelStep == api.TunnelMakes:
		if !tookTunnelKeys(snap, c.TunnelEpoch+1, acked) {
			return nil
		}
		next.TunnelEpoch, next.TunnelStep, next.TunnelSince = c.TunnelEpoch+1, api.TunnelUses, now
	case c.TunnelStep == api.TunnelUses:
		if acked < c.Meta.Modified {
			return nil
		}
		next.TunnelStep = ""
	case c.TunnelSince.IsZero(): // the first use of WireGuard
		next.TunnelSince = now
	case now.Before(c.TunnelSince.Add(api.TunnelKeyLife)):
		return nil
	default:
		next.TunnelStep = api.TunnelMakes
	}
	return []api.Change{{Cluster: &next}}
}

// tookTunnelKeys reports whether every ready node that can encrypt has a key of the epoch, and all
// live nodes have these keys in their kernels. Pairs that encrypt all traffic must also have a session with them, because
// a firewall may close the port of that epoch.
func tookTunnelKeys(snap *api.Snapshot, epoch uint64, acked api.Index) bool {
	pairs := network.PairEncryptionOf(snap)
	for _, n := range snap.Nodes {
		if n.State != api.NodeReady || n.LacksEncryption() != "" {
			continue
		}
		if n.TunnelKey(epoch) == nil || acked < n.Meta.Modified || !pairs.ReachesLivePeers(snap, n, epoch) {
			return false
		}
	}
	return acked >= snap.Cluster.Meta.Modified
}
