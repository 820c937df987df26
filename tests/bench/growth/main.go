// Command growth times every command, web page and endpoint on a lab of a usual size, and on one of ten times that
// size. It lists first the rows whose cost grows most beyond their output. It needs root, a Docker Engine and restic.
// It fails only if an operation does.
//
//	shape.go     what the cluster has, as compose files
//	step.go      the words of the script; commands.go and requests.go have the script
//	site.go      a lab with that cluster, on which run.go runs the steps
//	meter.go     the CPU time of a step
//	report.go    compares the two sizes
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// options are the command's flags.
type options struct {
	usual   shape
	times   int
	grow    dimension
	only    *regexp.Regexp
	program string
}

func main() {
	opt := options{grow: inServices, only: regexp.MustCompile("")}
	opt.usual.addFlags(flag.CommandLine)
	flag.IntVar(&opt.times, "times", 10, "how many times larger the second cluster is")
	flag.Var(&opt.grow, "grow", "`what` the second cluster has more of: services, stacks, or parts (of each service)")
	flag.TextVar(opt.only, "only", opt.only, "time only the rows that match this `regexp`")
	flag.StringVar(&opt.program, "program", "", "measure the orch program at this `path`, and not the working tree")
	program := figures.Program{Name: "growth"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = flag.NFlag() > 1 // the page describes the defaults
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if opt.program == "" {
		opt.program = filepath.Join(dir, "orch")
		if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", opt.program); err != nil {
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
	larger := opt.usual.grown(opt.grow, opt.times)
	usual, errUsual := measure(ctx, out, opt, opt.usual)
	if len(usual) == 0 {
		return errUsual
	}
	large, errLarge := measure(ctx, out, opt, larger)
	report(out, compare(usual, large), fmt.Sprintf("From %v to %v", opt.usual, larger))
	return errors.Join(errUsual, errLarge)
}
