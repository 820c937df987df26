// Command resync measures how soon a mirror's second copy is current again, and what the marks cost in speed. The joins
// run on a lab with real daemons, and the speeds on the copies' processes alone. It needs
// root, a Docker Engine, and what `packaging/deps.sh bench` installs. It prints each figure next to its target, and
// fails only if an operation does, or a copy lacks a change.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

const (
	mib = 1 << 20
	mb  = 1_000_000

	orchPackage  = "github.com/orch-dev/orch/cmd/orch"
	defaultSizes = "2000,10000"
	thisProgram  = "orch" // its name in the run's directory
)

// settings are the flags.
type settings struct {
	sizes         []int64 // in bytes
	joins, rounds int
}

func main() {
	sizes := flag.String("data", defaultSizes, "the `MB` of data in the volume, for each series of joins; at least 135")
	joins := flag.Int("joins", 3, "joins of each kind and size; 0: only the speeds")
	rounds := flag.Int("rounds", 7, "rounds of the speeds; 0: only the joins")
	inside := flag.String("inside", "", "internal: measure the speeds in this `directory`, and print them as JSON")
	program := figures.Program{Name: "resync"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = *sizes != defaultSizes || *joins <= 0 || *rounds <= 0
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	bytes, err := parseSizes(*sizes)
	switch {
	case err != nil:
	case *inside != "":
		err = runInside(ctx, *inside, *rounds)
	default:
		err = program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, settings{bytes, *joins, *rounds}) })
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "resync:", err)
		os.Exit(1)
	}
}

func parseSizes(list string) (sizes []int64, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n*mb < 2*changeSize {
			return nil, fmt.Errorf("-data: %q is not a number of MB from 135 on", text)
		}
		sizes = append(sizes, n*mb)
	}
	return sizes, nil
}

func run(ctx context.Context, out *figures.Report, s settings) (err error) {
	// /tmp may be in memory, and the copies must be on a disk.
	dir, err := os.MkdirTemp("/var/tmp", "orch-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := programs.Build(ctx, orchPackage, filepath.Join(dir, thisProgram)); err != nil {
		return err
	}
	if s.joins > 0 {
		if err := reportJoins(ctx, out, dir, s); err != nil {
			return err
		}
	}
	if s.rounds <= 0 {
		return nil
	}
	return reportSpeeds(ctx, out, dir, s.rounds)
}

// printWithTargets prints a table whose last column has the targets, and returns it without them.
func printWithTargets(out *figures.Report, table figures.Table) figures.Table {
	fmt.Fprint(out, "\n", table)
	for i, row := range table {
		table[i] = row[:len(row)-1]
	}
	return table
}
