package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/figures"
	releases "github.com/orch-dev/orch/tests/released"
)

// releasedCommit is the version that a write is compared with.
const releasedCommit = releases.Last

// backupsPerSize is the number of backups in a cluster of size 1.
const backupsPerSize = 100

// contender is a cluster whose writes are measured.
type contender struct {
	*cluster
	name, binary string
	// size is the number of services for each client, and of stacks with a full history.
	size    int
	backups int

	written   atomic.Int64 // numbers the writes, so that each one changes its service
	rounds    []round
	elections int // rounds that were repeated
}

// round is the result of one period of writes.
type round struct {
	rate   float64       // acknowledged writes in a second
	cpu    time.Duration // of the leader, for each of them
	failed int64
}

// writes compares the leader's CPU time for a write in three clusters. They take turns, so that other load on the
// machine affects all of them.
func writes(ctx context.Context, out *figures.Report, opt options, dir, binary string) error {
	released := &contender{name: releasedCommit, binary: filepath.Join(dir, releasedCommit), size: 1, backups: backupsPerSize}
	today := &contender{name: "today", binary: binary, size: 1, backups: backupsPerSize}
	large := &contender{name: "tenfold", binary: binary, size: 10, backups: 10 * backupsPerSize}
	if err := releases.Build(ctx, releasedCommit, "./cmd/orch", released.binary); err != nil {
		return err
	}
	all := []*contender{released, today, large}
	for _, c := range all {
		made, down, err := newCluster(ctx, c.name, c.binary)
		if err != nil {
			return err
		}
		defer down()
		c.cluster = made
		if err := c.fill(ctx, opt, filepath.Join(dir, c.name+"-store")); err != nil {
			return fmt.Errorf("fill the cluster %s: %w", c.name, err)
		}
	}
	for range opt.rounds {
		for _, c := range all {
			if err := c.measure(ctx, out, opt); err != nil {
				return err
			}
		}
	}
	table := figures.Table{{"cluster", "writes a second", "the leader's CPU per write"}}
	for _, c := range []*contender{today, large} {
		table.Add(fmt.Sprintf("%s services, %s backups", figures.Count(opt.clients*c.size), figures.Count(c.backups)),
			figures.Number(c.median().rate), figures.Duration(c.median().cpu))
		if slices.ContainsFunc(c.rounds, func(r round) bool { return r.failed > 0 }) {
			out.Refuse("a write to the cluster " + c.name + " failed")
		}
	}
	out.Block("writes", fmt.Sprintf("Median of %d rounds of %s, %d clients, three managers", opt.rounds, figures.Duration(opt.seconds), opt.clients), table)
	for _, c := range all {
		c.print(out, opt)
	}
	fmt.Fprintf(out, "the leader's CPU for a write: %.2f times that of %s (target: at most 1.1); at ten times the size %.2f times as much (target: at most 1.5)\n",
		today.median().cpu.Seconds()/released.median().cpu.Seconds(), releasedCommit, large.median().cpu.Seconds()/today.median().cpu.Seconds())
	return nil
}

// fill creates the services, which have no tasks, and the releases and backups. The clients' stack gets its
// releases during the warm-up.
func (c *contender) fill(ctx context.Context, opt options, store string) error {
	if err := c.settled(ctx); err != nil {
		return err
	}
	if err := c.deploy(ctx, "bench", opt.clients*c.size); err != nil {
		return err
	}
	for i := 1; i < c.size; i++ {
		stack := fmt.Sprint("other", i)
		err := c.deploy(ctx, stack, 1)
		for n := 1; n < api.MaxReleases && err == nil; n++ {
			err = c.label(ctx, c.clients["n1"], serviceName(stack, 0))
		}
		if err != nil {
			return err
		}
	}
	return c.importBackups(ctx, store, c.backups)
}

func serviceName(stack string, id int) string { return fmt.Sprintf("%s_s%d", stack, id) }

func (c *contender) deploy(ctx context.Context, stack string, services int) error {
	req := &api.DeployRequest{Stack: stack, Resolve: api.ResolveNever}
	for id := range services {
		req.Services = append(req.Services, api.ServiceSpec{Name: serviceName(stack, id), Mode: api.ModeReplicated, Task: api.TaskSpec{Image: "none"}})
	}
	_, err := rpc.Do(ctx, c.clients["n1"], api.CallDeploy, req)
	return err
}

// label changes a label of a service.
func (c *contender) label(ctx context.Context, through *rpc.Client, service string) error {
	value := strconv.FormatInt(c.written.Add(1), 10)
	_, err := rpc.Do(ctx, through, api.CallUpdate, &api.UpdateRequest{Service: service, AddLabels: map[string]string{"n": value}})
	return err
}

// warmUp is the time before a measurement starts: clients connect and memory grows.
const warmUp = 2 * time.Second

// measure adds a round. The clients write through all managers, and each changes its own services in turn.
func (c *contender) measure(ctx context.Context, out io.Writer, opt options) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	var done, failed atomic.Int64
	var why sync.Once
	var over atomic.Bool
	var wg sync.WaitGroup
	for id := range opt.clients {
		through := c.clients[c.Node(1+id%3).Name]
		wg.Go(func() {
			for n := 0; !over.Load(); n++ {
				if err := c.label(ctx, through, serviceName("bench", id*c.size+n%c.size)); err != nil {
					failed.Add(1)
					why.Do(func() { fmt.Fprintf(out, "a write to %s failed: %v\n", c.name, err) })
				} else {
					done.Add(1)
				}
			}
		})
	}
	pause(ctx, warmUp)
	pid := c.Status(leader).PID
	began, before, first := time.Now(), figures.CPUTime(pid), done.Load()
	pause(ctx, opt.seconds)
	took, used, written := time.Since(began), figures.CPUTime(pid)-before, done.Load()-first
	over.Store(true)
	wg.Wait()
	if now, err := c.leader(ctx); err != nil {
		return err
	} else if now != leader {
		if c.elections++; c.elections > opt.rounds {
			return fmt.Errorf("the leader of %s has changed in %d rounds: the machine is too busy", c.name, c.elections)
		}
		fmt.Fprintf(out, "the leader of %s has changed: the round is repeated\n", c.name)
		return c.measure(ctx, out, opt)
	}
	c.rounds = append(c.rounds, round{rate: float64(written) / took.Seconds(), cpu: used / time.Duration(max(1, written)), failed: failed.Load()})
	slices.SortFunc(c.rounds, func(a, b round) int { return cmp.Compare(a.cpu, b.cpu) })
	return nil
}

func (c *contender) median() round { return c.rounds[len(c.rounds)/2] }

func (c *contender) print(out io.Writer, opt options) {
	var failed int64
	for _, r := range c.rounds {
		failed += r.failed
	}
	fmt.Fprintf(out, "  %s, %d services, %d backups: %.0f/s, %d us of the leader's CPU each (%d to %d); %d failed\n", c.name, opt.clients*c.size, c.backups,
		c.median().rate, c.median().cpu.Microseconds(), c.rounds[0].cpu.Microseconds(), c.rounds[len(c.rounds)-1].cpu.Microseconds(), failed)
}
