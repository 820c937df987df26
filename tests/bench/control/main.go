// Command control measures the control plane: the time without a leader, the cost of
// writes, and the idle cost. It needs root, a Docker Engine, restic and the repository's
// history.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// options are the command's flags.
type options struct {
	real, writes                  bool
	kills, stops, clients, rounds int
	seconds                       time.Duration
}

func main() {
	if len(os.Args) > 2 && os.Args[1] == memberCommand {
		fmt.Fprintln(os.Stderr, "control: member:", runMember(context.Background(), os.Args[2], os.Args[3:]))
		os.Exit(1)
	}
	var opt options
	flag.BoolVar(&opt.real, "real", true, "measure real daemons, in a lab")
	flag.BoolVar(&opt.writes, "writes", true, "measure the cost of a write, beside "+releasedCommit+" and at ten times the size")
	flag.IntVar(&opt.kills, "kills", 20, "leaders that are killed")
	flag.IntVar(&opt.stops, "stops", 5, "leaders that are stopped politely")
	flag.IntVar(&opt.clients, "clients", 64, "clients that write at the same time")
	flag.IntVar(&opt.rounds, "rounds", 3, "how often they write to each cluster")
	flag.DurationVar(&opt.seconds, "time", 10*time.Second, "how long they write in a round, and how long an idle cluster is looked at")
	program := figures.Program{Name: "control"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = !opt.real || !opt.writes || opt.kills == 0 || opt.stops == 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "control:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binary := filepath.Join(dir, "orch")
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", binary); err != nil {
		return err
	}
	if opt.real {
		if err := real(ctx, out, opt, binary); err != nil {
			return err
		}
	}
	if opt.writes {
		return writes(ctx, out, opt, dir, binary)
	}
	return nil
}

// real measures the daemons of a lab.
func real(ctx context.Context, out *figures.Report, opt options, binary string) error {
	if err := alone(ctx, out, opt); err != nil {
		return err
	}
	c, down, err := newCluster(ctx, "control", binary)
	if err != nil {
		return err
	}
	defer down()
	if err := c.idle(ctx, out, opt); err != nil {
		return err
	}
	table := figures.Table{{"", "runs", "median", "slowest"}}
	if err := c.killed(ctx, out, &table, opt); err != nil {
		return err
	}
	if err := c.stopped(ctx, out, &table, opt); err != nil {
		return err
	}
	out.Block("elections", "Three managers", table)
	return nil
}
