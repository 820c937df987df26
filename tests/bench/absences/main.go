// Command absences measures how soon WordPress answers after an absence of its database's node. It needs root,
// a Docker Engine, and what `packaging/deps.sh bench` installs. It fails only if an operation does, or an
// acknowledged write is lost.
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
)

func main() {
	rounds := flag.Int("rounds", 3, "absences of each kind")
	program := figures.Program{Name: "absences"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error {
		return stack.WithImages(ctx, []images.App{images.MariaDB, images.WordPress}, func() error { return run(ctx, out, *rounds) })
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "absences:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, rounds int) error {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "orch")
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", program); err != nil {
		return err
	}
	var returns map[string]figures.Spread
	err = stack.OnLab(ctx, program, func(ctx context.Context, c *stack.Cluster) (err error) {
		returns, err = measureReturns(ctx, c, rounds)
		return err
	})
	if err != nil {
		return err
	}
	table := figures.Table{{"", "until the blog accepts a comment"}}
	for _, a := range absences {
		took := returns[a.name]
		table.Add("after "+a.name, figures.Duration(took.At(0.5))+", longest "+figures.Duration(took.At(1)))
	}
	out.Block("absences", fmt.Sprintf("Medians of %d absences", rounds), table)
	fmt.Fprintln(out, "Target: at most 2 s after each absence.")
	return nil
}
