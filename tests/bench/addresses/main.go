// Command addresses measures what clients notice when a floating address moves, beside keepalived with its
// defaults. Each has an address on the same three nodes, in front of the same service. Both addresses are on one
// node, which loses its power or is drained. The command needs root, a Docker Engine and keepalived.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

func main() {
	rounds := flag.Int("rounds", 10, "how often the holder loses its power, and how often it is drained")
	program := figures.Program{Name: "addresses"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, *rounds) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "addresses:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, rounds int) error {
	if rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	version, err := figures.Version(ctx, "keepalived", "--version")
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	probe, err := programs.BuildProbe(ctx, dir)
	if err != nil {
		return err
	}
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", filepath.Join(dir, "orch")); err != nil {
		return err
	}
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer docker.Close()
	defer programs.RemoveImages(docker)
	if err := programs.ImportImages(ctx, docker, probe); err != nil {
		return err
	}
	c := newCluster(dir)
	defer c.close()
	if err := c.start(ctx); err != nil {
		return err
	}
	for round := 1; round <= rounds && err == nil; round++ {
		if err = c.loss(ctx); err == nil {
			err = c.drain(ctx)
		}
		if err != nil {
			err = fmt.Errorf("round %d: %w", round, err)
		}
	}
	return errors.Join(err, report(out, version, c.orch, c.keepalived))
}

// report prints the table; version is keepalived's. It fails if orch has lost a connection or a request.
func report(out *figures.Report, version string, orch, keepalived *contender) error {
	if len(orch.outages) == 0 || len(keepalived.outages) == 0 {
		return nil
	}
	outage := func(c *contender) string {
		return fmt.Sprintf("%s (%s)", figures.Duration(c.outages.At(0.5)), figures.Duration(c.outages.At(1)))
	}
	table := figures.Table{{"", "**orch**", "keepalived " + version}, {"power loss: median outage (longest)", outage(orch), outage(keepalived)}}
	var failed []error
	row := func(what string, ours, theirs *tally) {
		table.Add(what, ours.String(), theirs.String())
		if ours.first != nil {
			failed = append(failed, fmt.Errorf("%s: %w", what, ours.first))
		}
	}
	row("power loss: lost connections to other nodes' tasks", &orch.open, &keepalived.open)
	var ours, theirs tally
	for i, way := range ways {
		fmt.Fprintf(out, "drain: failed requests %s: orch %v, keepalived %v\n", way.name, &orch.requests[i], &keepalived.requests[i])
		ours.include(&orch.requests[i])
		theirs.include(&keepalived.requests[i])
	}
	row("drain: failed requests", &ours, &theirs)
	out.Block("moves", fmt.Sprintf("%d power losses and drains", len(orch.outages)), table)
	fmt.Fprintf(out, "orch's median outage (must be at most 2 s) is %.2f of keepalived's (must be at most 0.6)\n",
		orch.outages.At(0.5).Seconds()/keepalived.outages.At(0.5).Seconds())
	return errors.Join(failed...)
}

// patience is the limit of every wait.
const patience = 3 * time.Minute

// await repeats check until it succeeds.
func await(ctx context.Context, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		if !pause(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s: %w: %w", what, context.Cause(ctx), err)
		}
	}
}

// pause reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
