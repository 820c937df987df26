// Command outliers measures what clients suffer while one of three replicas, or the path to it, is half broken. It
// compares a published port, a virtual IP and the front door with HAProxy. It also counts the ejections of healthy
// replicas on an overloaded machine. It needs root, a Docker Engine, and what `packaging/deps.sh bench` installs.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

type options struct {
	length, calm time.Duration
	only         *regexp.Regexp
}

func main() {
	var opt options
	flag.DurationVar(&opt.length, "length", 40*time.Second, "how long each fault lasts")
	flag.DurationVar(&opt.calm, "calm", 10*time.Minute, "how long healthy replicas are watched; their result is only printed")
	only := flag.String("only", "", "`pattern` of the faults to measure")
	program := figures.Program{Name: "outliers"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if opt.only, err = regexp.Compile(*only); err == nil {
		program.Partial = *only != ""
		err = program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "outliers:", err)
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
		s := &site{Cluster: c, docker: docker, dir: dir}
		if err := s.measureFaults(ctx, out, opt); err != nil || opt.calm == 0 {
			return err
		}
		return s.measureCalm(ctx, out, opt.calm)
	})
}
