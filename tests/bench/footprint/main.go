// Command footprint measures the memory of one machine with 20 tasks, under orch and under Docker Swarm. It counts
// what the kernel cannot reclaim without swap. Both run at the same time, each with a newest Docker Engine of its own
// from tests/engines. The command needs root.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/moby"
)

const (
	tasks = 20
	// machineMemory is the size of the machine for which orch is set up.
	machineMemory = 1 << 30
	// The limit and the aim for orch's memory over Swarm's.
	limit, aim = 1.7, 1.5
)

// options are the command's flags.
type options struct {
	rest time.Duration
	// inside and dir are set in the command's copy that runs inside a machine.
	inside orchestrator
	dir    string
}

func main() {
	var opt options
	flag.DurationVar(&opt.rest, "rest", time.Minute, "`time` between the start of the last task and the measurement")
	flag.StringVar((*string)(&opt.inside), "inside", "", "for the command itself: measure this `orchestrator` on this machine")
	flag.StringVar(&opt.dir, "dir", "", "for the command itself: the `directory` with the programs")
	program := figures.Program{Name: "footprint"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if opt.inside != "" {
		err = runInside(ctx, opt)
	} else {
		err = program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "footprint:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, opt options) (err error) {
	if opt.dir, err = os.MkdirTemp("", "orch-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(opt.dir)
	for _, source := range []string{"cmd/orch", "tests/engines", "tests/e2e/probe"} {
		if err := programs.Build(ctx, "github.com/orch-dev/orch/"+source, filepath.Join(opt.dir, filepath.Base(source))); err != nil {
			return err
		}
	}
	var ours, theirs footprint
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return ours.measure(ctx, orch, opt) })
	both.Go(func() error { return theirs.measure(ctx, swarm, opt) })
	if err := both.Wait(); err != nil {
		return err
	}
	table := figures.Table{{"MiB", "**orch**", "Docker Swarm"}}
	for _, p := range parts {
		table.Add(string(p), mebibytes(ours.Bytes[p]), mebibytes(theirs.Bytes[p]))
	}
	table.Add("all", mebibytes(ours.total()), mebibytes(theirs.total()))
	ratio := float64(ours.total()) / float64(theirs.total())
	table.Add("over Swarm's", fmt.Sprintf("%.2f", ratio), "-")
	out.Block("node", fmt.Sprintf("One run with %d idle tasks, %.0f s after their start; Docker Engine %s", tasks, opt.rest.Seconds(), ours.Engine), table)
	fmt.Fprintf(out, "orch needs %.2f of Swarm's memory (must be at most %.1f; the aim is %.1f)\n", ratio, limit, aim)
	return nil
}

// measure runs this program in a new machine, and reads its result.
func (f *footprint) measure(ctx context.Context, who orchestrator, opt options) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(opt.dir, "engines"), "-suite", "forky", "-store", "containerd", "-moby", moby.Newest,
		"--", self, "-inside", string(who), "-dir", opt.dir, "-rest", opt.rest.String())
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it then removes the machine
	result, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(result, f)
	}
	if err != nil {
		return fmt.Errorf("the machine with %s: %w", who, err)
	}
	return nil
}

func mebibytes(bytes int64) string {
	if bytes == 0 {
		return "-"
	}
	return figures.Number(float64(bytes) / (1 << 20))
}
