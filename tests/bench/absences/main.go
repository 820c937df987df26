// Command absences measures how soon WordPress answers after an absence of its database's node, and what that costs
// in a real power cut and in memory. On the terminal, it compares this version with 0.4. It needs root, a Docker Engine,
// and what `packaging/deps.sh bench` installs. It fails only if an operation does, or an acknowledged write is lost.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/released"
)

func main() {
	rounds := flag.Int("rounds", 3, "absences of each kind")
	cuts := flag.Int("cuts", 5, "power cuts, whose result is only printed; 0 leaves them out")
	program := figures.Program{Name: "absences"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error {
		return stack.WithImages(ctx, []images.App{images.MariaDB, images.WordPress}, func() error { return run(ctx, out, *rounds, *cuts) })
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "absences:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, rounds, cuts int) error {
	now, before := &version{rounds: rounds, cuts: cuts}, &version{commit: released.Version04, rounds: rounds, cuts: cuts}
	for _, v := range []*version{now, before} {
		if err := v.measure(ctx); err != nil {
			return err
		}
	}
	printComparison(out, now, before)
	table := figures.Table{{"", "until the blog accepts a comment"}}
	for _, a := range absences {
		table.Add("after "+a.name, times(now.returns[a.name]))
	}
	out.Block("absences", fmt.Sprintf("Medians of %d absences", rounds), table)
	fmt.Fprintln(out, "Target: at most 2 s after each absence.")
	return nil
}

// printComparison prints the figures of both versions. The pages have a power cut from tests/bench/mirrors, and the
// memory from tests/bench/control.
func printComparison(out *figures.Report, now, before *version) {
	table := figures.Table{{"", "this version", before.commit}}
	for _, a := range absences {
		table.Add("after "+a.name, times(now.returns[a.name]), times(before.returns[a.name]))
	}
	if now.cuts > 0 {
		table.Add("a power cut", times(now.outages), times(before.outages))
	}
	table.Add("memory of an idle node", figures.Megabytes(now.memory), figures.Megabytes(before.memory))
	out.Print(fmt.Sprintf("Medians of %d absences and of %d power cuts; the mean of three managers", now.rounds, now.cuts), table)
}

func times(s figures.Spread) string {
	return figures.Duration(s.At(0.5)) + ", longest " + figures.Duration(s.At(1))
}

// measure builds the version, and runs its labs.
func (v *version) measure(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	source, program := "", filepath.Join(dir, "orch")
	if v.commit != "" {
		source = filepath.Join(dir, "source")
		if err := programs.Unpack(ctx, v.commit, source); err != nil {
			return err
		}
	}
	if err := programs.Build(ctx, source, "github.com/orch-dev/orch/cmd/orch", program); err != nil {
		return err
	}
	if err := stack.OnLab(ctx, program, v.measureReturns); err != nil {
		return err
	}
	if v.cuts <= 0 {
		return nil
	}
	return stack.OnLab(ctx, program, v.measureCuts)
}
