package node

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/agent/membership"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// A daemon that starts while another node is away never hears of that node's death.
func TestSuspectsNodeThatWasLostBeforeTheStart(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	addr := netip.MustParseAddrPort(silent.Addr().String())
	lost := &api.Node{ID: "lost", Addr: addr.Addr(), GossipPort: addr.Port()}
	view := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"self": {ID: "self"}, "lost": lost}}
	peers := func() []string { return []string{gossipAddr(lost)} }

	members, err := membership.New(membership.Config{
		ID: "self", BindAddr: "127.0.0.1", Keys: [][]byte{bytes.Repeat([]byte{7}, 32)}, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	g := newGossip(base{}, "self", members, func() *api.Snapshot { return view }, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- members.Run(ctx, peers) }()

	for changed := members.Changed(); len(g.Suspects()) == 0 && ctx.Err() == nil; changed = members.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	if diff := cmp.Diff(map[api.NodeID]bool{"lost": true}, g.Suspects()); diff != "" {
		t.Errorf("suspects (-want +got):\n%s", diff)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// A node without its address needs no probes to avoid the tasks of other nodes.
func TestCutOffNodeSuspectsAllOthers(t *testing.T) {
	members, err := membership.New(membership.Config{
		ID: "self", BindAddr: "127.0.0.1", Keys: [][]byte{bytes.Repeat([]byte{7}, 32)}, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	view := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"self": {ID: "self"}, "other": {ID: "other"}}}
	g := newGossip(base{}, "self", members, func() *api.Snapshot { return view }, nil)
	g.setCutOff(true)
	if diff := cmp.Diff(map[api.NodeID]bool{"other": true}, g.Suspects()); diff != "" {
		t.Errorf("suspects (-want +got):\n%s", diff)
	}
	g.setCutOff(false)
	if suspects := g.Suspects(); len(suspects) > 0 {
		t.Errorf("suspects after the return: %v", suspects)
	}
}

// The state cannot confirm the end of a task while its engine is stopped. The agent then broadcasts it again and again.
func TestRepeatedHintIsRenewedOnOtherNodes(t *testing.T) {
	const task = "aaaaaaaaaaaaaaaaaaaaaaaaa"
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	start := func(id api.NodeID, peers ...string) *membership.Members {
		members, err := membership.New(membership.Config{
			ID: id, BindAddr: "127.0.0.1", Keys: [][]byte{bytes.Repeat([]byte{7}, 32)}, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = members.Run(ctx, func() []string { return peers }) }) // the waits below fail, too
		return members
	}
	other := start("other")
	wait.Poll(ctx, time.Millisecond, func() bool { return other.Addr() != "" })
	own := start("own", other.Addr())
	if !wait.Until(ctx, own.Changed, func() bool { return own.Alive()["other"] }) {
		t.Fatal("the nodes have not met")
	}

	g := newGossip(base{}, "self", own, nil, nil)
	for i := range 3 {
		g.Broadcast(task)
		select {
		case <-other.Hints():
		case <-ctx.Done():
			t.Fatalf("the other node has got %d hints, and forgets the task", i)
		}
		g.died[task] = time.Now().Add(-hintLife / 2)
	}

	const halts = "bbbbbbbbbbbbbbbbbbbbbbbbb"
	hearer := newGossip(base{}, "self", other, nil, nil)
	running.Go(func() { _ = hearer.run(ctx) }) // returns no error
	g.AnnounceHalt(halts)
	if !wait.Until(ctx, hearer.Changed, func() bool { return hearer.Halting()[halts] }) || hearer.Died()[halts] {
		t.Errorf("after a halt, the other node has %v as halting and %v as dead", hearer.Halting(), hearer.Died())
	}
}

// Each wake-up makes the agent plan the whole network. A stopped engine's node renews all its hints every few seconds.
func TestRenewedHintWakesNoAgent(t *testing.T) {
	g := newGossip(base{}, "self", nil, nil, nil)
	g.note(g.died, "task")
	changed := g.Changed()
	g.note(g.died, "task")
	select {
	case <-changed:
		t.Error("the agent was woken, although no further task has died")
	default:
	}
}
