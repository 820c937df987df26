package outliers

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// socketLife is how long a socket is kept while no node answers it. Its port may have been published since it was
// opened, and a service would then get the answers.
const socketLife = 5 * time.Second

// paths has the results of a node's probes.
type paths struct {
	mu sync.Mutex
	outlier.Paths
}

func (p *paths) list() []outlier.Path {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.List()
}

// bad returns the states of the paths that are not good.
func (p *paths) bad() map[api.NodeID]loadbalancer.Path {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Bad()
}

func (p *paths) anyAnswers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.AnyAnswers()
}

// probePaths probes until ctx ends. No socket can be opened while the node has lost its address.
func (w *Watch) probePaths(ctx context.Context) error {
	for ctx.Err() == nil {
		if probe, err := w.OpenProbe(); err == nil {
			w.probeWith(ctx, probe)
		} else {
			w.Log.Debug("cannot probe the other nodes", "err", err)
			wait.Sleep(ctx, socketLife)
		}
	}
	return nil
}

// probeWith probes until ctx ends or the socket should be replaced, and closes the socket.
func (w *Watch) probeWith(ctx context.Context, probe Probe) {
	opened := time.Now()
	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer probe.Close()
	receiving.Go(func() {
		probe.Receive(func(number uint64, sent time.Duration) {
			took := time.Since(opened) - sent
			w.paths.mu.Lock()
			defer w.paths.mu.Unlock()
			w.paths.Answered(number, took)
		})
	})
	var planned *api.Snapshot
	var nodes map[api.NodeID]*api.Node
	for slept := time.Now(); wait.Sleep(ctx, outlier.ProbeRound); slept = time.Now() {
		if view, _ := w.View(); view != nil && view != planned {
			planned, nodes = view, nodesWithTasks(view, w.Node)
		}
		if len(nodes) > 0 && time.Since(opened) > socketLife && !w.paths.anyAnswers() {
			return
		}
		w.paths.probe(probe, nodes, opened, time.Since(slept))
	}
}

// probe sends one round of probes. Their numbers are random, so that strangers cannot answer them.
func (p *paths) probe(probe Probe, nodes map[api.NodeID]*api.Node, opened time.Time, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range p.Next(slices.Collect(maps.Keys(nodes)), pause) {
		number := rand.Uint64()
		if probe.Send(nodes[id].Addr, number, time.Since(opened)) {
			p.Sent(id, number)
		}
	}
}

// nodesWithTasks returns the other nodes that run a task. A node that is down is left out: its tasks
// get no clients anyway, and its path begins without a past when it returns.
func nodesWithTasks(view *api.Snapshot, self api.NodeID) map[api.NodeID]*api.Node {
	nodes := make(map[api.NodeID]*api.Node)
	for _, t := range view.Tasks {
		if n := view.Nodes[t.NodeID]; t.NodeID != self && network.HasAddr(n) && n.State == api.NodeReady && !t.HasEnded() {
			nodes[n.ID] = n
		}
	}
	return nodes
}
