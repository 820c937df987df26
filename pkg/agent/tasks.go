package agent

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const (
	// concurrentStarts limits the tasks that start at the same time. More would take longer
	// for all, and slow down the running tasks.
	concurrentStarts = 2
	// startPatience is how long one start may delay others: it may hang, for instance on a
	// volume whose server does not answer.
	startPatience = 10 * time.Second
	// concurrentCopies limits the images that are copied from other nodes at the same time.
	// Nodes and managers answer only so many calls of one node.
	concurrentCopies = 4
	// copyPatience is how long one copy may delay others: the other node's engine may hang.
	copyPatience = 5 * time.Minute
)

// tasks has a runner for each task on this node, and for each ended task that has left something here.
type tasks struct {
	agent  *Agent
	starts limit
	copies limit
	// getting has a channel for each digest whose image a runner is getting. It closes at the end.
	getting sync.Map
	mu      sync.Mutex
	all     map[api.TaskID]*taskRunner
	done    sync.WaitGroup
	// hasPeers is network.HasPeers of the last view. The MTU of running tasks follows it: see Agent.attach.
	hasPeers bool
	index    network.TaskIndex // used by assign alone
}

func newTasks(a *Agent) *tasks {
	return &tasks{
		agent: a, starts: make(limit, concurrentStarts), copies: make(limit, concurrentCopies),
		all: make(map[api.TaskID]*taskRunner),
	}
}

// run tells each runner its task's desired state, until ctx ends.
func (ts *tasks) run(ctx context.Context) {
	defer ts.done.Wait()
	adopted := false
	for ctx.Err() == nil {
		view, changed := ts.agent.view.Get()
		known := view != nil && view.Cluster != nil
		var retry <-chan time.Time
		if !adopted {
			if adopted = ts.adopt(ctx, !known); !adopted {
				retry = time.After(retryDelay)
			}
		}
		if known {
			ts.assign(ctx, view)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
		}
	}
}

// adopt starts a runner for each task with a container or an interface here. The runner removes them
// if the task is on another node or does not exist.
//
// If early is set, no manager has answered yet, and no task runner works. Tasks then only get their
// name servers, which a daemon of version 0.4 has closed at its end. Their resolvers soon give up.
func (ts *tasks) adopt(ctx context.Context, early bool) bool {
	found, err := ts.agent.Runtime.Tasks(ctx)
	if err != nil {
		ts.agent.Log.Warn("cannot list the containers", "err", err)
		return false
	}
	links, _ := ts.agent.links.Get()
	for id, state := range found {
		if early && state.SandboxRunning && state.NetworkMode == "" {
			if err := ts.agent.Names.Join(id, state.NetNS); err != nil {
				ts.agent.Log.Warn("a task resolves no names until the managers answer", "task", id, "err", err)
			}
		}
		ts.ensureRunner(ctx, id)
	}
	for id := range links {
		ts.ensureRunner(ctx, id)
	}
	return true
}

// assign starts missing runners, and tells each its task's desired state.
func (ts *tasks) assign(ctx context.Context, view *api.Snapshot) {
	ts.index.Update(view)
	for _, t := range ts.index.OnNode(ts.agent.Node) {
		if !t.Status.Removed || t.Status.Kept {
			ts.ensureRunner(ctx, t.ID)
		}
	}
	hasPeers := network.HasPeers(view, ts.agent.Node)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	routesChange := hasPeers != ts.hasPeers
	ts.hasPeers = hasPeers
	for id, r := range ts.all {
		if routesChange {
			r.events.send()
		}
		t := view.Tasks[id]
		if t != nil && t.NodeID != ts.agent.Node {
			t = nil
		}
		r.setDesired(t, view.Nodes[ts.agent.Node], t != nil && isOutcome(view, t, ts.index.OfService(t.ServiceID)), view.Cluster.Epoch)
	}
}

func (ts *tasks) ensureRunner(ctx context.Context, id api.TaskID) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.all[id] != nil {
		return
	}
	r := newTaskRunner(ts.agent, id)
	ts.all[id] = r
	ts.done.Go(func() {
		r.run(ctx)
		ts.mu.Lock()
		defer ts.mu.Unlock()
		delete(ts.all, id)
	})
}

// wake makes the matching runners take a step, and reports whether there are any.
func (ts *tasks) wake(match func(*taskRunner) bool) (found bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, r := range ts.all {
		if match(r) {
			r.events.send()
			found = true
		}
	}
	return found
}
