// Command releases measures how updates with default settings are judged by their clients: whether a release that
// answers 500 stops at its first replica, whether good releases get through errors and outages, and what the wait for
// the first clients costs. It needs root and a Docker Engine.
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
	"github.com/orch-dev/orch/tests/bench/stack"
)

type options struct {
	shops, bad, good, timed int
}

func main() {
	var opt options
	flag.IntVar(&opt.shops, "stacks", 10, "how many stacks deploy side by side; at least 4")
	flag.IntVar(&opt.bad, "bad", 20, "the number of releases that answer 500")
	flag.IntVar(&opt.good, "good", 200, "the number of good releases")
	flag.IntVar(&opt.timed, "timed", 5, "how often each kind of deploy is timed")
	program := figures.Program{Name: "releases"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	if opt.shops < len(timedKinds) || min(opt.bad, opt.good, opt.timed) < 1 {
		fmt.Fprintf(os.Stderr, "releases: -stacks must be at least %d, and the other numbers at least 1\n", len(timedKinds))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "releases:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "orch")
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", program); err != nil {
		return err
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
	return stack.OnLab(ctx, program, func(ctx context.Context, c *stack.Cluster) error {
		var shops []*shop
		for i := range opt.shops {
			s := &shop{cluster: c, name: fmt.Sprint("shop", i), dir: dir}
			if err := s.deploy(ctx, s.nextVersion(), ""); err != nil {
				return err
			}
			shops = append(shops, s)
		}
		if err := measureTimes(ctx, out, shops, opt.timed); err != nil {
			return err
		}
		return measureVerdicts(ctx, out, shops, opt)
	})
}
