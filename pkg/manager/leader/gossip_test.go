package leader

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Each step in the replacement of the gossip key waits for all ready nodes. In every step, any two
// nodes can decrypt each other's messages.
func TestReplaceGossipKey(t *testing.T) {
	snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeReady, "down": api.NodeDown})
	first := api.NewGossipKey(rand.Reader)
	snap.Cluster.GossipKey, snap.Cluster.GossipKeySince = first, at(0)
	rings := make(map[api.NodeID][][]byte)
	take := func(id api.NodeID) {
		rings[id] = snap.Cluster.GossipRing()
		snap.Nodes[id].Info.GossipRing = api.GossipRingID(rings[id])
		for _, from := range rings {
			for _, to := range rings {
				if !contains(to, from[0]) {
					t.Fatalf("a node with keys %x cannot send to one with %x", from, to)
				}
			}
		}
	}
	plan := func(d time.Duration) bool {
		changes := planGossipKey(snap, at(d), rand.Reader)
		snap = snap.With(changes)
		return len(changes) > 0
	}
	take("a")
	take("b")
	life := snap.Cluster.GossipLife()
	if plan(life - time.Second) {
		t.Error("replaced too early")
	}
	steps := []api.GossipStep{api.GossipTakes, api.GossipUses, ""}
	for _, want := range steps {
		if !plan(life) || snap.Cluster.GossipStep() != want {
			t.Fatalf("step %q, want %q", snap.Cluster.GossipStep(), want)
		}
		take("a")
		if want != "" && plan(life) {
			t.Fatalf("%q: the replacement continued without node b", want)
		}
		take("b")
	}
	if plan(life) {
		t.Error("replaced twice")
	}
	if got := snap.Cluster; bytes.Equal(got.GossipKey, first) || len(got.GossipRing()) != 1 || !got.GossipKeySince.Equal(at(life)) {
		t.Errorf("at the end: %d keys, the first is the old one: %v, in use since %v", len(got.GossipRing()), bytes.Equal(got.GossipKey, first), got.GossipKeySince)
	}
}

// A worker that never reports the new keys delays each step, but does not keep the old key in use. A second key takes
// the place of one that an intruder may have received, at any step.
func TestGossipKeyIsReplacedDespiteAWorker(t *testing.T) {
	for steps := range 2 {
		snap := cluster(map[api.NodeID]api.NodeState{"stalls": api.NodeReady})
		first, second, third := api.NewGossipKey(rand.Reader), api.NewGossipKey(rand.Reader), api.NewGossipKey(rand.Reader)
		snap.Cluster.GossipKey = first
		snap = snap.With(BeginGossipKey(snap, second, at(0)))
		var now time.Duration
		step := func() {
			if early := planGossipKey(snap, at(now+gossipStepWait-time.Second), rand.Reader); early != nil {
				t.Errorf("a step has not waited for the worker")
			}
			now += gossipStepWait
			snap = snap.With(planGossipKey(snap, at(now), rand.Reader))
		}
		for range steps {
			step()
		}
		snap = snap.With(BeginGossipKey(snap, third, at(now)))
		for range 2 + steps {
			step()
		}
		if ring := snap.Cluster.GossipRing(); len(ring) != 1 || !bytes.Equal(ring[0], third) {
			t.Errorf("after %d steps of the first replacement: the keys are %x, want only %x", steps, ring, third)
		}
	}
}

func contains(ring [][]byte, key []byte) bool {
	for _, k := range ring {
		if bytes.Equal(k, key) {
			return true
		}
	}
	return false
}
