// Command volumes measures backups, restores and moves of a PostgreSQL database under load.
// The store is a directory. The command needs root, a Docker Engine, and what
// `packaging/deps.sh bench` installs. It prints each figure next to its target, and fails only if an operation does.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/images"
)

const allFileSystems = "xfs,btrfs,ext4"

func main() {
	size := flag.Int("size", 1024, "of the database, in MiB")
	fileSystems := flag.String("file-systems", allFileSystems, "to measure the pause on, each on a loop device")
	quarter := flag.Bool("quarter", false, "measure a quarter of the size too, to see which figures grow with it")
	program := figures.Program{Name: "volumes"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = *fileSystems != allFileSystems
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := program.Run(ctx, os.Stdout, func(out *figures.Report) error {
		return run(ctx, out, *size, *quarter, strings.FieldsFunc(*fileSystems, func(r rune) bool { return r == ',' }))
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "volumes:", err)
		os.Exit(1)
	}
}

// name is the name of the lab, the image, and the container that runs without orch.
var name = fmt.Sprint("bench-volumes-", os.Getpid())

func run(ctx context.Context, out *figures.Report, size int, quarter bool, fileSystems []string) (err error) {
	if size < 4 {
		return errors.New("-size must be at least 4")
	}
	restic, err := figures.Version(ctx, "restic", "version")
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "orch-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "orch")
	if err := programs.Build(ctx, "github.com/orch-dev/orch/cmd/orch", program); err != nil {
		return err
	}
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer docker.Close()
	if err := images.PostgreSQL.Import(ctx, docker, name); err != nil {
		return err
	}
	defer func() {
		_, failed := docker.ImageRemove(context.Background(), name, client.ImageRemoveOptions{Force: true})
		err = errors.Join(err, failed)
	}()
	sizes := []int{size}
	if quarter {
		sizes = append(sizes, size/4)
	}
	var stories []*story
	for _, size := range sizes {
		s := &story{size: size, dir: filepath.Join(dir, fmt.Sprint(size))}
		if err := s.runOn(ctx, program, fileSystems); err != nil {
			return fmt.Errorf("with %d MiB: %w", size, err)
		}
		stories = append(stories, s)
	}
	fmt.Fprint(out, details(stories))
	stories[0].summary.publish(out, size, restic)
	return nil
}

// figure is one measurement.
type figure struct{ what, value, target string }

// details returns all figures, with a column for each story.
func details(stories []*story) figures.Table {
	table := figures.Table{{"", "target"}}
	for _, f := range stories[0].figures {
		table.Add(f.what, f.target)
	}
	for _, s := range stories {
		table[0] = append(table[0], fmt.Sprint(s.size, " MiB"))
		for i, f := range s.figures {
			table[i+1] = append(table[i+1], f.value)
		}
	}
	return table
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

// command runs a program, and returns its output.
func command(ctx context.Context, args ...string) (string, error) {
	return output(exec.CommandContext(ctx, args[0], args[1:]...))
}

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// await repeats check until it succeeds.
func await(ctx context.Context, what string, check func() error) error {
	const patience, each = 10 * time.Minute, 50 * time.Millisecond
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
