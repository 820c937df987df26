package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// stretch is the part of the data file that belongs to one round, so that no round finds the marks of another.
	stretch    = 64 * mib
	commitSize = 8 << 10

	dataFile, logFile = "data", "log"
)

// workload is something whose time is measured. run gets the top directory of a file system.
type workload struct {
	name, unit string
	amount     float64 // of units in each run
	run        func(w *worker, ctx context.Context, dir string, round int) error
}

const logCommits = 256

// blockWorkloads run on a mirror with `flush: self`.
var blockWorkloads = []workload{
	{"commits", "a second", logCommits, (*worker).commit},
	{"bulk writes", "MiB/s", stretch / mib, (*worker).writeBulk},
	{"uncached reads", "MiB/s", stretch / mib, (*worker).read},
	{"scattered commits", "a second", stretch / mib, (*worker).scatter},
}

var unpacking = workload{name: "WordPress", run: (*worker).unpack}

// worker has what the workloads need.
type worker struct {
	archive string // of WordPress
	buffer  []byte // one MiB of noise, aligned for direct I/O
}

// populate writes the files that the workloads use.
func populate(ctx context.Context, dir string, rounds int) error {
	if err := writeNoise(ctx, filepath.Join(dir, logFile), extent{0, logCommits * commitSize}, 0); err != nil {
		return err
	}
	return writeNoise(ctx, filepath.Join(dir, dataFile), extent{0, int64(rounds) * stretch}, 1)
}

// commit overwrites a file from its start, as a database does with its log.
func (w *worker) commit(_ context.Context, dir string, _ int) error {
	var offsets []int64
	for i := range int64(logCommits) {
		offsets = append(offsets, i*commitSize)
	}
	return w.commitAt(filepath.Join(dir, logFile), offsets)
}

// scatter commits once in each MiB of the round's stretch, so each commit needs a new mark.
func (w *worker) scatter(_ context.Context, dir string, round int) error {
	random := rand.New(rand.NewPCG(uint64(round), 0))
	var offsets []int64
	for _, i := range random.Perm(stretch / mib) {
		offsets = append(offsets, int64(round)*stretch+int64(i)*mib+random.Int64N(mib/commitSize)*commitSize)
	}
	return w.commitAt(filepath.Join(dir, dataFile), offsets)
}

func (w *worker) commitAt(path string, offsets []int64) error {
	return withFile(path, os.O_WRONLY, func(f *os.File) error {
		for _, offset := range offsets {
			if _, err := f.WriteAt(w.buffer[:commitSize], offset); err != nil {
				return err
			}
			if err := unix.Fdatasync(int(f.Fd())); err != nil {
				return fmt.Errorf("flush %s: %w", path, err)
			}
		}
		return nil
	})
}

func (w *worker) writeBulk(_ context.Context, dir string, round int) error {
	return withFile(filepath.Join(dir, fmt.Sprint("bulk", round)), os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
		for range stretch / mib {
			if _, err := f.Write(w.buffer); err != nil {
				return err
			}
		}
		return f.Sync()
	})
}

func (w *worker) read(_ context.Context, dir string, round int) error {
	return withFile(filepath.Join(dir, dataFile), os.O_RDONLY|unix.O_DIRECT, func(f *os.File) error {
		for done := int64(0); done < stretch; done += mib {
			if _, err := f.ReadAt(w.buffer, int64(round)*stretch+done); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w *worker) unpack(ctx context.Context, dir string, round int) error {
	target := filepath.Join(dir, fmt.Sprint("wordpress", round))
	if err := os.Mkdir(target, 0o755); err != nil {
		return err
	}
	if err := tar(ctx, "xf", w.archive, "-C", target); err != nil {
		return err
	}
	return withFile(target, os.O_RDONLY, func(f *os.File) error { return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd()))) })
}

func tar(ctx context.Context, args ...string) error {
	if text, err := exec.CommandContext(ctx, "tar", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("tar %v: %w: %s", args, err, text)
	}
	return nil
}
