package leader

import (
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// Each step in the replacement of the tunnel keys waits for all ready nodes that can encrypt. In
// every step, each node has the key that others send with.
func TestReplaceTunnelKeys(t *testing.T) {
	snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeReady, "cannot": api.NodeReady, "down": api.NodeDown})
	snap.Nodes["cannot"].Info.Encryption = &api.Encryption{Lacks: "the kernel has no WireGuard"}
	snap.Networks = map[api.NetworkID]*api.Network{"n": {ID: "n"}}
	applied := make(map[api.NodeID]*api.Snapshot)
	for _, id := range []api.NodeID{"a", "b", "down"} {
		snap.Nodes[id].Info.Encryption = &api.Encryption{}
	}
	index := api.Index(10)
	commit := func(changes []api.Change) {
		index++
		for _, c := range changes {
			if c.Cluster != nil {
				c.Cluster.Meta.Modified = index
			}
			if c.Node != nil {
				c.Node.Meta.Modified = index
			}
		}
		snap = snap.With(changes)
		snap.Index = index
	}
	// take makes a node apply the state and report its new keys.
	take := func(id api.NodeID) {
		applied[id] = snap
		next := *snap.Nodes[id]
		var keys []api.TunnelKey
		for _, epoch := range snap.Cluster.Tunnels().Epochs {
			keys = append(keys, api.TunnelKey{Epoch: epoch, Public: make([]byte, api.TunnelKeyBytes)})
		}
		next.Info.Encryption = &api.Encryption{Keys: keys}
		commit([]api.Change{{Node: &next}})
		for _, from := range applied {
			for _, to := range applied {
				send := from.Cluster.Tunnels().Send
				has := false
				for _, epoch := range to.Cluster.Tunnels().Epochs {
					has = has || epoch == send
				}
				if !has {
					t.Fatalf("a node sends with epoch %d to a node with %v", send, to.Cluster.Tunnels().Epochs)
				}
			}
		}
	}
	acked := func() api.Index {
		least := index
		for _, s := range applied {
			least = min(least, s.Index)
		}
		return least
	}
	plan := func(d time.Duration) bool {
		changes := planTunnelKeys(snap, acked(), at(d))
		if len(changes) > 0 {
			commit(changes)
		}
		return len(changes) > 0
	}
	see := func(ids ...api.NodeID) {
		for _, id := range ids {
			applied[id] = snap
		}
	}
	if plan(0) {
		t.Fatal("keys are planned without an encrypted network")
	}
	snap.Networks["n"].Encrypted = true
	if !plan(0) || snap.Cluster.TunnelSince.IsZero() || snap.Cluster.TunnelStep != "" {
		t.Fatalf("first key: %+v", snap.Cluster)
	}
	take("a")
	take("b")
	see("a", "b")
	if plan(api.TunnelKeyLife - time.Second) {
		t.Error("replaced too early")
	}
	life := api.TunnelKeyLife
	if !plan(life) || snap.Cluster.TunnelStep != api.TunnelMakes {
		t.Fatalf("at the end of the keys' life: %+v", snap.Cluster)
	}
	take("a")
	see("a")
	if plan(life) {
		t.Fatal("continued before node b had made its key")
	}
	take("b")
	if plan(life) {
		t.Fatal("continued before the nodes had each other's key")
	}
	see("a", "b")
	if !plan(life) || snap.Cluster.TunnelStep != api.TunnelUses || snap.Cluster.TunnelEpoch != 1 {
		t.Fatalf("when all nodes have all keys: %+v", snap.Cluster)
	}
	take("a")
	see("a")
	if plan(life) {
		t.Fatal("continued while node b still sends with the old key")
	}
	take("b")
	see("a", "b")
	if !plan(life) || snap.Cluster.TunnelStep != "" || snap.Cluster.TunnelEpoch != 1 {
		t.Fatalf("at the end: %+v", snap.Cluster)
	}
	take("a")
	take("b")
	see("a", "b")
	if plan(life + time.Hour) {
		t.Error("a new replacement began at once")
	}
}

// A firewall may close only the port of the next keys. Pairs that encrypt all traffic then keep their keys.
func TestNextTunnelKeysNeedASession(t *testing.T) {
	snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeReady, "down": api.NodeDown})
	snap.Cluster.TunnelStep = api.TunnelMakes
	for i, n := range api.Sorted(snap.Nodes) {
		n.Addr, n.Info = netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}), n.Info.WithProtocol()
	}
	record, err := network.PairEncryption{Mode: api.EncryptionAuto, Steps: api.PairSteps{Public: api.PairEncrypted}}.Put(snap)
	if err != nil {
		t.Fatal(err)
	}
	snap = snap.With(record)
	for _, tt := range []struct {
		trial api.TunnelTrial // of a
		want  bool
	}{
		{api.TunnelTrial{Epoch: 0, Peers: 2, Reached: 2}, false},
		{api.TunnelTrial{Epoch: 1, Peers: 2, Silent: []api.NodeID{"down"}}, false},
		{api.TunnelTrial{Epoch: 1, Peers: 2, Silent: []api.NodeID{"b", "down"}}, false},
		{api.TunnelTrial{Epoch: 1, Peers: 2, Reached: 1, Silent: []api.NodeID{"down"}}, true},
	} {
		keys := []api.TunnelKey{{Epoch: 1, Public: make([]byte, api.TunnelKeyBytes)}}
		snap.Nodes["a"].Info.Encryption = &api.Encryption{Keys: keys, Trials: []api.TunnelTrial{tt.trial}}
		snap.Nodes["b"].Info.Encryption = &api.Encryption{Keys: keys, Trials: []api.TunnelTrial{{Epoch: 1, Peers: 2, Reached: 2}}}
		if got := len(planTunnelKeys(snap, snap.Index, at(0))) > 0; got != tt.want {
			t.Errorf("%+v: the next keys are used: %t", tt.trial, got)
		}
	}
}
