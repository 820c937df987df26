package rig

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// goLive starts the other nodes' agents and the leader's loop, if the cluster is live.
func (c *cluster) goLive(ctx context.Context) (err error) {
	if !c.Live {
		return nil
	}
	if c.crowd, err = c.startChild(ctx, roleCrowd, nil); err != nil {
		return err
	}
	const atOnce = 10 // more would wait for the CPUs until they give up on their manager
	for some := range slices.Chunk(c.nodes[:len(c.nodes)-1], atOnce) {
		for _, id := range some {
			if _, err := c.crowd.ask(order{Join: c.member(id)}); err != nil {
				return err
			}
		}
		err := c.await(ctx, "the first views", func(snap *api.Snapshot) bool {
			return !slices.ContainsFunc(some, func(id api.NodeID) bool { return !c.hasAcked(id, snap.Index) })
		})
		if err != nil {
			return err
		}
	}
	background(ctx, "the leader's loop", leader.New(c.Replica, c.Tracker, c.Features.Steps(), newID, rand.Reader, time.Now, errorLog).Run)
	return c.awaitRest(ctx)
}

func (c *cluster) await(ctx context.Context, what string, done func(*api.Snapshot) bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if !wait.Poll(ctx, 50*time.Millisecond, func() bool { return done(c.Replica.Snapshot()) }) {
		return fmt.Errorf("waited %v for %s", patience, what)
	}
	return nil
}

// isKnown reports whether all ready nodes have acknowledged a state.
func (c *cluster) isKnown(snap *api.Snapshot) bool {
	return !slices.ContainsFunc(c.nodes, func(id api.NodeID) bool {
		return snap.Nodes[id].State == api.NodeReady && !c.hasAcked(id, snap.Index)
	})
}

// awaitRest waits until all nodes know the state, and it has not changed for a second.
func (c *cluster) awaitRest(ctx context.Context) error {
	var last api.Index
	var since time.Time
	return c.await(ctx, "a state that stays", func(snap *api.Snapshot) bool {
		if snap.Index != last {
			last, since = snap.Index, time.Now()
		}
		return time.Since(since) > time.Second && c.isKnown(snap)
	})
}

// totals returns what the cluster has used since its start.
func (c *cluster) totals() (Sample, error) {
	probe, err := c.askProbe(order{})
	if err != nil {
		return Sample{}, err
	}
	crowd, err := c.crowd.ask(order{})
	return Sample{Leader: used(), Node: probe.Usage, Views: probe.Views + crowd.Views}, err
}

// observe measures an event, and then lets the cluster come to rest. Downloads of views count until then.
func (c *cluster) observe(ctx context.Context, event func() error) (s Sample, err error) {
	before, err := c.totals()
	if err != nil {
		return s, err
	}
	began := time.Now()
	if err := event(); err != nil {
		return s, err
	}
	s.Took = time.Since(began)
	after, err := c.totals()
	if err != nil {
		return s, err
	}
	if err := c.awaitRest(ctx); err != nil {
		return s, err
	}
	atRest, err := c.totals()
	s.Leader, s.Node, s.Views = after.Leader.minus(before.Leader), after.Node.minus(before.Node), atRest.Views-before.Views
	return s, err
}

// updateStack does what the leader does for `orch deploy`, except that it asks no node about images, paths and ports.
func (c *cluster) updateStack(ctx context.Context) (Sample, error) {
	deploy, err := c.nextUpdate(ctx)
	if err != nil {
		return Sample{}, err
	}
	return c.observe(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if _, err := feature.Commit(ctx, c.Manager, deploy, func(p *change.Plan) *[]string { return new(p.Consequences().Warnings) }); err != nil {
			return err
		}
		err := c.servers[0].Services.WatchStack(ctx, &api.StackRequest{Stack: deploy.Stack}, func(status *api.StackStatus) error {
			if slices.ContainsFunc(status.Services, func(s api.ServiceStatus) bool { return !s.Converged || s.Update.Running() }) {
				return nil
			}
			return io.EOF
		})
		if !errors.Is(err, io.EOF) {
			return fmt.Errorf("stack %s has not converged: %v", deploy.Stack, err)
		}
		return nil
	})
}

// loseNode stops a worker's agent. It measures from the end of the lease, until all nodes know the successors of the
// worker's tasks. Front doors and tasks with a volume get none.
func (c *cluster) loseNode(ctx context.Context) (Sample, error) {
	snap := c.Replica.Snapshot()
	workers := c.nodes[managers : len(c.nodes)-1]
	next := slices.IndexFunc(workers, func(id api.NodeID) bool { return snap.Nodes[id].State == api.NodeReady })
	if next < 0 {
		return Sample{}, errors.New("no worker is left: give the cluster more nodes")
	}
	lost := workers[next]
	if _, err := c.crowd.ask(order{Stop: lost}); err != nil {
		return Sample{}, err
	}
	isDown := func(snap *api.Snapshot) bool { return snap.Nodes[lost].State == api.NodeDown }
	if err := c.await(ctx, "the end of the lease", isDown); err != nil {
		return Sample{}, err
	}
	return c.observe(ctx, func() error {
		return c.await(ctx, "the successors", func(snap *api.Snapshot) bool {
			return c.isKnown(snap) && movableReady(snap) == c.stacks()*(c.stackSize()-1)
		})
	})
}

// movableReady counts the ready tasks on ready nodes, without front doors and tasks with a volume.
func movableReady(snap *api.Snapshot) (n int) {
	for _, t := range snap.Tasks {
		serves := t.Endpoint.State == api.EndpointReady && snap.Nodes[t.NodeID].State == api.NodeReady
		if serves && len(t.Spec.Mounts) == 0 && !snap.Services[t.ServiceID].IsDoor() {
			n++
		}
	}
	return n
}

// loseManager closes the API of the manager that most nodes follow. It measures until all nodes know a change that
// was made after the loss. The manager then returns.
func (c *cluster) loseManager(ctx context.Context) (Sample, error) {
	lost, moved := 0, 0
	for i, s := range c.servers {
		if followers := len(s.Agents.Followers()); followers > moved {
			lost, moved = i, followers
		}
	}
	s, err := c.observe(ctx, func() error {
		c.servers[lost].stop()
		if err := c.await(ctx, "the end of the streams", func(*api.Snapshot) bool { return len(c.servers[lost].Agents.Followers()) == 0 }); err != nil {
			return err
		}
		_, err := c.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			node := *snap.Nodes[c.nodes[lost]]
			node.Labels = map[string]string{"lost": fmt.Sprint(c.turn)}
			return []api.Change{{Node: &node}}, nil
		})
		if err != nil {
			return err
		}
		return c.await(ctx, "the nodes to follow other managers", c.isKnown)
	})
	if err != nil {
		return s, err
	}
	s.Moved = moved
	return s, c.listen(ctx, lost)
}
