// Command overload measures whether trouble spreads: how many tasks a short absence of the only manager costs, and
// whether a lab of many nodes comes to rest after a deploy that takes all of the machine's CPUs. It also prints the
// daemons' CPU time for that deploy, and for the stack's removal. It needs root and a Docker Engine. It fails only if an operation does.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// options are the command's flags.
type options struct {
	nodes, services int
	hiccup          bool
	program         string
}

func main() {
	var opt options
	flag.IntVar(&opt.nodes, "nodes", 30, "nodes of the large lab; 0 leaves the deploys out")
	flag.IntVar(&opt.services, "services", 100, "services of the large deploy")
	flag.BoolVar(&opt.hiccup, "hiccup", true, "cut the only manager off")
	flag.StringVar(&opt.program, "program", "", "measure the orch program at this `path`, and not the working tree")
	program := figures.Program{Name: "overload"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = !opt.hiccup || opt.nodes == 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "overload:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := bench{dir: dir, program: opt.program}
	if b.program == "" {
		b.program = filepath.Join(dir, "orch")
		if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", b.program); err != nil {
			return err
		}
	}
	probe, err := programs.BuildProbe(ctx, dir)
	if err != nil {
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
	table := figures.Table{{"", "takes", "nodes called down", "tasks replaced"}}
	costs := figures.Table{{"", "takes", "the daemons' CPU time", "of that, the leader's"}}
	for _, c := range casesOf(opt) {
		r, err := b.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		fmt.Fprintf(out, "%s: %v\n", c.name, r.row())
		table.Add(append([]string{c.name}, r.row()...)...)
		if !c.cut {
			size := fmt.Sprintf("%d services on %d nodes", c.services, c.nodes)
			costs.Add(append([]string{"deploy " + size}, r.deploy.row()...)...)
			costs.Add(append([]string{"remove " + size}, r.remove.row()...)...)
		}
	}
	out.Block("overload", "One run with one manager and the default lease; all nodes share the machine's CPUs and its engine", table)
	out.Block("costs", "The same run; the CPU time includes the name servers, but not the front doors or the engine", costs)
	return nil
}
