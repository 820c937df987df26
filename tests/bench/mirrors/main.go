// Command mirrors measures mirrored volumes on a lab of three managers: the failover of WordPress with MariaDB, and
// the commits of PostgreSQL. It needs root, a Docker Engine, and what `packaging/deps.sh bench` installs. It prints
// each figure next to its target, and fails only if an operation does, or an acknowledged write is lost.
package main

import (
	"context"
	"errors"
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
	"github.com/orch-dev/orch/tests/images"
)

// name is the name of the lab, and the start of the images' names.
var name = fmt.Sprint("bench-mirrors-", os.Getpid())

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
	if err := programs.Build(ctx, "", "github.com/orch-dev/orch/cmd/orch", filepath.Join(dir, "orch")); err != nil {
		return err
	}
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer docker.Close()
	for _, app := range []images.App{images.PostgreSQL, images.MariaDB, images.WordPress} {
		image := name + "-" + string(app)
		if err := app.Import(ctx, docker, image); err != nil {
			return err
		}
		defer func() {
			_, failed := docker.ImageRemove(context.Background(), image, client.ImageRemoveOptions{Force: true})
			err = errors.Join(err, failed)
		}()
	}
	var c commits
	if err := onLab(ctx, dir, "commits", c.measure); err != nil {
		return err
	}
	extra := func(kind int) string { return fmt.Sprintf("%+.1f ms", (c.median[kind]-c.median[plain]).Seconds()*1000) }
	table := figures.Table{
		{"", "measured", "target"},
		{"a commit on a plain volume", fmt.Sprintf("%.1f ms", c.median[plain].Seconds()*1000), ""},
		{"with `flush: self`", extra(selfFlush), "at most +2 ms"},
		{"with the default mount", extra(alwaysFlush), ""},
		{"with PostgreSQL's synchronous standby", extra(standby), ""},
		{"commits during a resync", fmt.Sprintf("%.0f %% of the usual rate, at %.0f MB/s", 100*c.resyncShare, c.resyncSpeed/1e6), "a third, at 30 MB/s"},
		{"lost second copy: longest commit", figures.Duration(c.longestWait), "at most 8 s"},
	}
	if cuts > 0 {
		b := blog{cuts: cuts}
		if err := onLab(ctx, dir, "blog", b.measure); err != nil {
			return err
		}
		table.Add("lost primary: until the blog accepts a comment", figures.Duration(b.outages.At(0.5))+", longest "+figures.Duration(b.outages.At(1)), "median at most 20 s")
		fmt.Fprintf(out, "all %d comments and %d uploads are there\n", len(b.comments), len(b.uploads))
	}
	fmt.Fprint(out, table)
	for i := range table {
		table[i] = table[i][:2]
	}
	out.Block("mirrors", fmt.Sprintf("Medians; %d power cuts of the primary and %d of the second copy; all copies on one disk", cuts, secondCuts), table)
	return nil
}

// await repeats check until it succeeds.
func await(ctx context.Context, what string, check func() error) error {
	const patience, each = 5 * time.Minute, 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w: %w", what, context.Cause(ctx), err)
		case <-time.After(each):
		}
	}
}
