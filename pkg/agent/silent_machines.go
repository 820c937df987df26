package agent

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/network"
	"github.com/orch-dev/orch/pkg/wait"
)

// machineInterval is the pause between two probes of a machine that seems to be away.
const machineInterval = time.Second

// watchMachines finds the machines that have not answered this node for api.SilencePatience. Each node decides that for
// its own clients, so no leader is needed.
func (a *Agent) watchMachines(ctx context.Context) {
	var since map[api.NodeID]time.Time // of the first probe without an answer
	for a.Probe != nil && ctx.Err() == nil {
		now, changed := a.shown.Get()
		doubtful := doubtfulNodes(now, a.Node)
		since = a.probeMachines(ctx, doubtful, since)
		silent := map[api.NodeID]bool{}
		for id, at := range since {
			if a.Now().Sub(at) >= api.SilencePatience {
				silent[id] = true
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
func withSilence(view *api.Snapshot, silent, suspects map[api.NodeID]bool) []api.Change {
	var changes []api.Change
	for id := range silent {
		if n := view.Nodes[id]; n != nil && isDoubtful(n, suspects) {
			marked := *n
			marked.Absence = api.AbsenceSilence
			changes = append(changes, api.Change{Node: &marked})
		}
	}
	return changes
}
