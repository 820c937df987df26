package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// cluster is a lab of three managers and a worker.
type cluster struct {
	*lab.Lab
	clients map[string]*rpc.Client
}

const patience = 30 * time.Second

// newCluster creates a lab that runs a program; down removes it. Labs that exist at the same time need different names.
func newCluster(ctx context.Context, name, binary string) (_ *cluster, down func(), err error) {
	name = fmt.Sprintf("bench-%s-%d", name, os.Getpid())
	down = func() { _ = lab.Down(context.Background(), name) }
	l, err := lab.Up(ctx, lab.Options{Name: name, Binary: binary, Nodes: 4, Managers: 3})
	if err != nil {
		down()
		return nil, nil, err
	}
	c := &cluster{Lab: l, clients: make(map[string]*rpc.Client)}
	for _, n := range l.Nodes() {
		c.clients[n.Name] = rpc.NewLocalClient(n.Socket)
	}
	return c, down, nil
}

// leader waits for a leader and returns it.
func (c *cluster) leader(ctx context.Context) (*lab.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil {
		for _, n := range c.Nodes() {
			if n.Manager && c.raft(ctx, n).State == "leader" {
				return n, nil
			}
		}
		pause(ctx, 10*time.Millisecond)
	}
	return nil, errors.New("no manager leads")
}

// raft returns a manager's Raft status, or the zero value if it does not answer.
func (c *cluster) raft(ctx context.Context, n *lab.Node) api.RaftInfo {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	info, err := rpc.Do(ctx, c.clients[n.Name], api.CallInfo, &api.Empty{})
	if err != nil || info.Raft == nil {
		return api.RaftInfo{}
	}
	raft := *info.Raft
	raft.State = strings.ToLower(raft.State)
	return raft
}

// settled waits until all managers follow the same leader.
func (c *cluster) settled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil {
		states := make(map[string]int)
		terms := make(map[uint64]bool)
		for _, n := range c.Nodes() {
			if n.Manager {
				r := c.raft(ctx, n)
				states[r.State]++
				terms[r.Term] = true
			}
		}
		if states["leader"] == 1 && states["follower"] == 2 && len(terms) == 1 {
			pause(ctx, 300*time.Millisecond) // let the cluster settle before the next fault
			return nil
		}
		pause(ctx, 20*time.Millisecond)
	}
	return errors.New("the managers do not settle")
}

// write sets a label on a node.
func (c *cluster) write(ctx context.Context, through *lab.Node, value string) error {
	_, err := rpc.Do(ctx, c.clients[through.Name], api.CallUpdateNode,
		&api.UpdateNodeRequest{Node: "n4", AddLabels: map[string]string{"bench": value}})
	return err
}

// accepted repeats a write until it is acknowledged, because a leader that dies may or may
// not have committed it. again counts the repetitions.
func (c *cluster) accepted(ctx context.Context, through *lab.Node, value string) (again int, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := c.write(ctx, through, value)
		if err == nil || api.CodeOf(err) != api.CodeUnavailable || ctx.Err() != nil {
			return again, err
		}
		again++
	}
}

// other returns a manager other than n.
func (c *cluster) other(n *lab.Node) *lab.Node {
	if n.Name == "n1" {
		return c.Node(2)
	}
	return c.Node(1)
}

// killed repeatedly kills the leader and measures the time until another manager
// acknowledges a write.
func (c *cluster) killed(ctx context.Context, out *figures.Report, table *figures.Table, opt options) error {
	var took figures.Spread
	unknown := 0
	for i := range opt.kills {
		if err := c.settled(ctx); err != nil {
			return err
		}
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		if err := c.KillDaemon(ctx, leader.Name); err != nil {
			return err
		}
		began := time.Now()
		again, err := c.accepted(ctx, c.other(leader), fmt.Sprint("killed-", i))
		if err != nil {
			return fmt.Errorf("the write after a leader was killed: %w", err)
		}
		unknown += again
		took = append(took, time.Since(began))
		if err := c.Start(ctx, leader.Name); err != nil {
			return err
		}
	}
	if len(took) > 0 {
		fmt.Fprintf(out, "writes that were sent again because the killed leader had them: %d\n", unknown)
		table.Add(took.Row("leader killed: next write accepted")...)
		out.Inline("leader", "the cluster accepts changes again after %s", figures.Duration(took.At(0.5)))
	}
	return nil
}

// stopped shuts the leader down gracefully while clients write.
func (c *cluster) stopped(ctx context.Context, out *figures.Report, table *figures.Table, opt options) error {
	var all, slowest figures.Spread
	failed := 0
	for i := range opt.stops {
		if err := c.settled(ctx); err != nil {
			return err
		}
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		through := c.other(leader)
		over := make(chan struct{})
		var wg sync.WaitGroup
		var slow time.Duration
		wg.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-over:
					return
				default:
				}
				began := time.Now()
				limit, cancel := context.WithTimeout(ctx, patience)
				if err := c.write(limit, through, fmt.Sprintf("stopped-%d-%d", i, n)); err != nil {
					failed++
					fmt.Fprintf(out, "a write failed while %s was stopped: %v\n", leader.Name, err)
				}
				cancel()
				took := time.Since(began)
				all, slow = append(all, took), max(slow, took)
			}
		})
		pause(ctx, 500*time.Millisecond)
		if err := syscall.Kill(c.Status(leader).PID, syscall.SIGTERM); err != nil {
			return err
		}
		for c.Status(leader).PID != 0 && ctx.Err() == nil {
			pause(ctx, 10*time.Millisecond)
		}
		pause(ctx, 500*time.Millisecond)
		close(over)
		wg.Wait()
		slowest = append(slowest, slow)
		if err := c.Start(ctx, leader.Name); err != nil {
			return err
		}
	}
	if len(all) > 0 {
		fmt.Fprintf(out, "writes while the leader was stopped: %s\n", all)
		table.Add(slowest.Row(fmt.Sprintf("leader stopped: longest write (%d failed)", failed))...)
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
