package leader

import (
	"bytes"
	"crypto/rand"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPlanAlone(t *testing.T) {
	node := func(id api.NodeID, role api.Role, addr string) *api.Node {
		return &api.Node{ID: id, Role: role, Addr: netip.MustParseAddr(addr), APIPort: 2377, Meta: api.Meta{Modified: 7}}
	}
	snap := &api.Snapshot{Cluster: &api.Cluster{Epoch: 3}, Nodes: map[api.NodeID]*api.Node{
		"m1": node("m1", api.RoleManager, "10.0.0.1"), "m2": node("m2", api.RoleManager, "10.0.0.2"),
		"w1": node("w1", api.RoleWorker, "10.0.0.3"), "w2": node("w2", api.RoleWorker, "10.0.0.4"),
	}}
	snap.Nodes["m1"].Labels, snap.Nodes["m1"].State = map[string]string{"zone": "a"}, api.NodeReady
	tests := []struct {
		name string
		self *api.Node
		gone []api.NodeID
		kept map[string]string
		is   api.NodeState // a node that is down would lose its tasks
	}{
		{"a previous manager", node("m1", api.RoleManager, "10.0.0.9"), []api.NodeID{"m2"}, map[string]string{"zone": "a"}, api.NodeReady},
		{"a new machine", node("new", api.RoleManager, "10.0.0.1"), []api.NodeID{"m1", "m2"}, nil, api.NodeDown},
		{"the machine of a worker", node("new", api.RoleManager, "10.0.0.4"), []api.NodeID{"m1", "m2", "w2"}, nil, api.NodeDown},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var gone []api.NodeID
			var self *api.Node
			tt.self.State = api.NodeDown // as a node describes itself
			for _, c := range PlanAlone(snap, tt.self, 4, at(0)) {
				switch {
				case c.Cluster != nil && c.Cluster.Epoch != 4:
					t.Errorf("epoch %d", c.Cluster.Epoch)
				case c.Cluster != nil:
				case c.Delete:
					gone = append(gone, c.Node.ID)
				default:
					self = c.Node
				}
			}
			if diff := cmp.Diff(tt.gone, gone); diff != "" {
				t.Errorf("removed (-want +got):\n%s", diff)
			}
			if self == nil || self.ID != tt.self.ID || self.Addr != tt.self.Addr || self.State != tt.is || !cmp.Equal(self.Labels, tt.kept) {
				t.Errorf("the manager is %+v", self)
			}
		})
	}
}

// Nodes that do not know the new manager's address find it through gossip, so the previous key
// stays in use. After a day without managers its life is over, or its replacement had already
// begun.
func TestPlanAloneKeepsGossipKey(t *testing.T) {
	for name, next := range map[string][]byte{"old": nil, "being replaced": api.NewGossipKey(rand.Reader)} {
		snap := cluster(map[api.NodeID]api.NodeState{"w": api.NodeDown})
		key := api.NewGossipKey(rand.Reader)
		snap.Cluster.GossipKey, snap.Cluster.NextGossipKey, snap.Cluster.GossipKeySince = key, next, at(0)
		now := at(2 * snap.Cluster.GossipLife())
		snap = snap.With(PlanAlone(snap, &api.Node{ID: "m"}, 1, now))
		for range 3 {
			snap = snap.With(planGossipKey(snap, now.Add(time.Hour), rand.Reader))
		}
		if ring := snap.Cluster.GossipRing(); len(ring) != 1 || !bytes.Equal(ring[0], key) {
			t.Errorf("%s: after an hour there are %d keys; the first is the previous key: %t", name, len(ring), bytes.Equal(ring[0], key))
		}
	}
}

// A manager may be recovered by force after its own removal. With the record of that, new managers would refuse its
// Raft, and all nodes its mirrors.
func TestPlanAloneForgetsItsOwnRemoval(t *testing.T) {
	self := &api.Node{ID: "m", Hostname: "m", Role: api.RoleManager}
	snap := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{}}, {Node: self}})
	snap = snap.With(snap.RemoveNodes(at(0), self))
	if len(api.RemovedNodes.Encoded(snap)) != 1 {
		t.Fatal("the removal has no record")
	}
	snap = snap.With(PlanAlone(snap, self, 1, at(0)))
	if records := api.RemovedNodes.Encoded(snap); len(records) > 0 {
		t.Errorf("the only manager counts as removed: %v", api.SortedKeys(records))
	}
}

// A recovery just after `orch node rm --compromised` must not keep the gossip key that the intruder knows.
func TestPlanAloneReplacesACompromisedGossipKey(t *testing.T) {
	self := &api.Node{ID: "m", Hostname: "m", Role: api.RoleManager}
	snap := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{NextGossipKey: []byte("next")}}, {Node: self}})
	if snap.With(PlanAlone(snap, self, 1, at(0))).Cluster.NextGossipKey != nil {
		t.Error("an ordinary replacement goes on")
	}
	record, err := api.RemovedNodes.Put(snap, "w", &api.RemovedNode{BreakIn: &api.BreakInState{Replaced: true}})
	if err != nil {
		t.Fatal(err)
	}
	snap = snap.With(record)
	if snap.With(PlanAlone(snap, self, 1, at(0))).Cluster.NextGossipKey == nil {
		t.Error("the replacement after a break-in has ended")
	}
}
