// Command mirrors measures mirrored volumes on a lab of three managers: the failover of WordPress with MariaDB, and
// the commits of PostgreSQL. It needs root, a Docker Engine, and what `packaging/deps.sh bench` installs. It prints
// each figure next to its target, and fails only if an operation does, or an acknowledged write is lost.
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
	cuts := flag.Int("cuts", 30, "power cuts of the blog's database; 0: only the commits")
	program := figures.Program{Name: "mirrors"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = *cuts == 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, *cuts) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mirrors:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out *figures.Report, cuts int) (err error) {
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", filepath.Join(dir, "orch")); err != nil {
		return err
	}
	return stack.WithImages(ctx, []images.App{images.PostgreSQL}, func() error { return measure(ctx, out, filepath.Join(dir, "orch"), cuts) })
}

func measure(ctx context.Context, out *figures.Report, program string, cuts int) error {
	var c commits
	if err := stack.OnLab(ctx, program, c.measure); err != nil {
		return err
	}
	extra := func(kind int) string { return fmt.Sprintf("%+.1f ms", (c.median[kind]-c.median[plain]).Seconds()*1000) }
	table := figures.Table{
		{"", "measured", "target"},
		{"a commit on a plain volume", fmt.Sprintf("%.1f ms", c.median[plain].Seconds()*1000), ""},
		{"with `flush: self`", extra(selfFlush), "at most +2 ms"},
		{"with the default mount", extra(alwaysFlush), ""},
		{"with PostgreSQL's synchronous standby", extra(standby), ""},
		{"commits during a fill from nothing", fmt.Sprintf("%.0f %% of the usual rate, at %.0f MB/s", 100*c.resyncShare, c.resyncSpeed/1e6), "a third, at 30 MB/s"},
		{"lost second copy: longest commit", figures.Duration(c.longestWait), "at most 8 s"},
	}
	if cuts > 0 {
		var outages figures.Spread
		err := stack.OnOwnEngines(ctx, program, []images.App{images.MariaDB, images.WordPress}, func(ctx context.Context, c *stack.Cluster) (err error) {
			outages, err = stack.PowerCuts(ctx, c, cuts)
			return err
		})
		if err != nil {
			return err
		}
		table.Add("lost primary, without a registry: until the blog accepts a comment", figures.Duration(outages.At(0.5))+", longest "+figures.Duration(outages.At(1)), "median at most 10 s")
	}
	fmt.Fprint(out, table)
	for i := range table {
		table[i] = table[i][:2]
	}
	out.Block("mirrors", fmt.Sprintf("Medians; %d power cuts of the primary and %d of the second copy; all copies on one disk", cuts, secondCuts), table)
	return nil
}
