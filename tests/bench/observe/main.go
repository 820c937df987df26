// Command observe measures what it costs to watch a cluster: to read logs from another node, and to scrape the metrics
// of many ports. It needs root, a Docker Engine and the docker command. It fails only if a line or a series is missing.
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

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

func main() {
	orch := flag.String("orch", "", "measure the `program` at this absolute path, such as an earlier version")
	rounds := flag.Int("rounds", 3, "rounds of the logs; 0: only the scrape")
	program := figures.Program{Name: "observe"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = *orch != "" || *rounds <= 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, *orch, *rounds) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "observe:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, orch string, rounds int) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "orch")
	if orch == "" {
		err = programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", program)
	} else {
		err = os.Symlink(orch, program)
	}
	if err != nil {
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
		if rounds > 0 {
			if err := reportLogs(ctx, out, c, rounds); err != nil {
				return err
			}
		}
		return reportScrape(ctx, out, c)
	})
}

// meter measures the CPU time of some processes, less their idle use.
type meter struct {
	pids []int
	idle float64 // CPUs
}

// learnIdle watches the processes while they have no work.
func (m *meter) learnIdle() {
	const idleTime = 3 * time.Second
	stop := m.start()
	time.Sleep(idleTime)
	m.idle = stop().Seconds() / idleTime.Seconds()
}

// start returns a function that returns the time used since.
func (m *meter) start() func() time.Duration {
	began, before := time.Now(), m.total()
	return func() time.Duration { return m.total() - before - time.Duration(m.idle*float64(time.Since(began))) }
}

func (m *meter) total() (sum time.Duration) {
	for _, pid := range m.pids {
		sum += figures.CPUTime(pid)
	}
	return sum
}
