// Command orchestration measures what users wait for: deploys, scaling and rolling updates,
// next to Docker Swarm on an engine of the same version and to the bare engine, and the recovery of services after
// the loss of a container or a node or a drain. With -earlier, a version of orch from the
// repository's history takes turns with the current one. The command needs root, a Docker
// Engine, and the docker and git commands.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/released"
)

// options are the command's flags.
type options struct {
	rounds, exits, losses, changes int
	swarm, starters                bool
	earlier                        string
}

func main() {
	var opt options
	flag.IntVar(&opt.rounds, "rounds", 3, "how often each contender deploys, scales and updates, taking turns")
	flag.BoolVar(&opt.swarm, "swarm", true, "compare with Docker Swarm")
	flag.StringVar(&opt.earlier, "earlier", "", "also compare with the orch of this `commit`, such as "+released.Last)
	flag.IntVar(&opt.exits, "exits", 12, "containers that are killed")
	flag.IntVar(&opt.losses, "losses", 6, "nodes that are lost, every other one while it leads, and as many that are drained")
	flag.IntVar(&opt.changes, "changes", 44, "tasks that are scaled away, until every node's kernel knows")
	flag.BoolVar(&opt.starters, "starters", true, "measure how late a program's health is noticed after a slow start")
	onlyDeploys := flag.Bool("deploys", false, "measure only the deploy, the scaling and the update")
	program := figures.Program{Name: "orchestration"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	if *onlyDeploys {
		opt.exits, opt.losses, opt.changes = 0, 0, 0
		opt.starters = false
	}
	program.Partial = !opt.swarm || !opt.starters || min(opt.rounds, opt.exits, opt.losses, opt.changes) == 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "orchestration:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err := programs.BuildProbe(ctx, dir)
	if err != nil {
		return err
	}
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer docker.Close()
	defer programs.RemoveImages(docker)
	if err := programs.ImportImages(ctx, docker, program); err != nil {
		return err
	}
	versions, err := newVersions(ctx, docker, dir, opt.earlier)
	defer func() {
		for _, o := range versions {
			o.close()
		}
	}()
	if err != nil {
		return err
	}
	if opt.rounds > 0 {
		if err := compare(ctx, out, program, versions, opt); err != nil {
			return err
		}
	}
	table := figures.Table{{"", "runs", "median", "slowest"}}
	if err := versions[0].visible(ctx, out, &table, opt.changes); err != nil {
		return err
	}
	if opt.starters {
		if err := starters(ctx, out, &table, versions); err != nil {
			return err
		}
	}
	if err := versions[0].exits(ctx, out, &table, opt.exits); err != nil {
		return err
	}
	if err := losses(ctx, out, &table, versions, opt.losses); err != nil {
		return err
	}
	if len(table) > 1 {
		out.Block("recovery", "Three managers; every second lost node is the leader", table)
	}
	return nil
}

// patience is the limit of every wait.
const patience = 3 * time.Minute

// await repeats check until it succeeds.
func await(ctx context.Context, what string, check func() error) error {
	const each = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w: %w", what, context.Cause(ctx), err)
		case <-time.After(each):
		}
	}
}
