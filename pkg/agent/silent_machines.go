package agent

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const (
	// machineInterval is the pause between two probes of a machine that seems to be away.
	machineInterval = time.Second
	// leastSilence is the shortest silence that counts. A single lost probe is none.
	leastSilence = 2 * time.Second
)

// watchMachines measures how long other machines have not answered this node. Each node decides that for its own
// clients, so no leader is needed.
func (a *Agent) watchMachines(ctx context.Context) {
	var since map[api.NodeID]time.Time // of the first probe without an answer
	for a.Probe != nil && ctx.Err() == nil {
		now, changed := a.shown.Get()
		doubtful := doubtfulNodes(now, a.Node)
		since = a.probeMachines(ctx, doubtful, since)
		silent := map[api.NodeID]time.Duration{}
		for id, at := range since {
			if silence := a.Now().Sub(at); silence >= leastSilence {
				silent[id] = min(silence, api.SilencePatience)
			}
		}
		if before, _ := a.silentMachines.Get(); !maps.Equal(before, silent) {
			a.silentMachines.Set(silent)
		}
		if len(doubtful) == 0 {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
		wait.Sleep(ctx, machineInterval)
	}
}

// doubtfulNodes returns the other nodes that gossip or the leader misses, and whose tasks may still get clients.
func doubtfulNodes(now shown, self api.NodeID) (nodes []*api.Node) {
	if now.view == nil {
		return nil
	}
	for _, n := range api.Sorted(now.view.Nodes) {
		if n.ID != self && network.HasAddr(n) && isDoubtful(n, now.suspects) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func isDoubtful(n *api.Node, suspects map[api.NodeID]bool) bool {
	isMissed := suspects[n.ID] || n.State == api.NodeDown
	return isMissed && !n.CountsAsDead()
}

// probeMachines returns since when each of the nodes has not answered.
func (a *Agent) probeMachines(ctx context.Context, nodes []*api.Node, before map[api.NodeID]time.Time) map[api.NodeID]time.Time {
	sent, answers := a.Now(), make([]bool, len(nodes))
	var probes sync.WaitGroup
	for i, n := range nodes {
		probes.Go(func() { answers[i] = a.Probe(ctx, n) })
	}
	probes.Wait()
	since := map[api.NodeID]time.Time{}
	for i, n := range nodes {
		if answers[i] {
			continue
		}
		since[n.ID] = sent
		if first, known := before[n.ID]; known {
			since[n.ID] = first
		}
	}
	return since
}

// withSilence marks the silent machines in this node's view. A machine that has returned is not silent, even before the
// next probe.
func withSilence(view *api.Snapshot, silent map[api.NodeID]time.Duration, suspects map[api.NodeID]bool) []api.Change {
	var changes []api.Change
	for id, silence := range silent {
		if n := view.Nodes[id]; n != nil && isDoubtful(n, suspects) {
			marked := *n
			marked.Silence = silence
			changes = append(changes, api.Change{Node: &marked})
		}
	}
	return changes
}
