// Command hollow measures how the cost of a change grows with the cluster: for a node, and for the leader. It runs
// the real leader and real agents on nodes without containers. It needs root, but no engine.
//
// With -size, it measures only one cluster:
//
//	go run ./tests/bench/hollow -size 100x3000 -only node -rounds 3 -profile /tmp/p
//	go tool pprof -top /tmp/p-node-daemon.prof
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/hollow/rig"
)

// options are the command's flags.
type options struct {
	rounds int

	// The others describe a single measurement.
	size    string
	only    string
	aged    bool
	profile string
}

func main() {
	rig.Serve()
	var opt options
	flag.IntVar(&opt.rounds, "rounds", 9, "how often each step is measured; a whole run has 3 rounds in the live cluster")
	flag.StringVar(&opt.size, "size", "", "measure only one cluster, of `NODESxTASKS`")
	flag.StringVar(&opt.only, "only", "node,leader", "with -size: the `parts` to measure; node and leader, or some of update, lost-node and lost-manager")
	flag.BoolVar(&opt.aged, "aged", false, "with -size: first update all services five times")
	flag.StringVar(&opt.profile, "profile", "", "with -size: write CPU profiles to `PREFIX`-PART-PROCESS.prof")
	program := figures.Program{Name: "hollow"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = opt.size != ""
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "hollow:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) (err error) {
	if opt.rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	if opt.size == "" && (opt.aged || opt.profile != "") {
		return errors.New("-aged and -profile need -size")
	}
	b := &bench{out: out, options: opt}
	if b.dir, err = os.MkdirTemp("", "orch-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if opt.size != "" {
		return b.single(ctx)
	}
	if err := b.steps(ctx); err != nil {
		return err
	}
	return b.live(ctx)
}
