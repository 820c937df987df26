package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/images"
)

// contender is a file system under the workloads.
type contender string

const (
	plain       contender = "plain"
	selfFlush   contender = "self"
	alwaysFlush contender = "always"
)

// speeds has the time of each round, by workload and contender.
type speeds map[string]map[contender]figures.Spread

// ratio returns the median of a contender's speed over another's in the same round.
func (s speeds) ratio(workload string, of, to contender) string {
	var ratios []float64
	for round, took := range s[workload][of] {
		ratios = append(ratios, float64(s[workload][to][round])/float64(took))
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f", ratios[len(ratios)/2])
}

func reportSpeeds(ctx context.Context, out *figures.Report, dir string, rounds int) error {
	s, err := measureInNamespaces(ctx, dir, rounds)
	if err != nil {
		return err
	}
	files := figures.Table{{"unpacking WordPress", "time", "speed against plain XFS", "at least"}}
	addFiles := func(name string, c contender, target string) {
		files.Add(name, figures.Duration(s[unpacking.name][c].At(0.5)), s.ratio(unpacking.name, c, plain), target)
	}
	addFiles("plain XFS", plain, "")
	addFiles("`flush: self`", selfFlush, "0.5")
	addFiles("the default", alwaysFlush, "")
	blocks := figures.Table{{"with `flush: self`", "measured"}}
	for _, w := range blockWorkloads {
		blocks.Add(w.name+", "+w.unit, figures.Number(w.amount/s[w.name][selfFlush].At(0.5).Seconds()))
	}
	method := fmt.Sprintf("Medians of %d interleaved rounds; both copies on one disk, and linked over loopback", rounds)
	out.Block("flush", method, printWithTargets(out, files))
	out.Block("speeds", method, blocks)
	ages := s[lossAges][selfFlush]
	losses := figures.Table{{"with `flush: self`", "median", "longest", "about"}}
	losses.Add("age of the oldest file that a failover loses", figures.Duration(ages.At(0.5)), figures.Duration(ages.At(1)), "1 s")
	method = fmt.Sprintf("%d kills of the primary, under a program that writes a small file every %v and never flushes", len(ages), fileInterval)
	out.Block("losses", method, printWithTargets(out, losses))
	return nil
}

// measureInNamespaces runs this program again, so that its mounts, sockets and processes end with it. unshare leaves
// the mount namespace last: if nbdfuse did, it would wait for its own replies.
func measureInNamespaces(ctx context.Context, dir string, rounds int) (s speeds, _ error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", self, "-inside", dir, "-rounds", fmt.Sprint(rounds))
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	cmd.Cancel = input.Close
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("measure the speeds: %w", err)
	}
	err = json.Unmarshal(text, &s)
	return s, err
}

// runInside is the program of measureInNamespaces. It stops when its input ends.
func runInside(ctx context.Context, dir string, rounds int) error {
	if os.Getpid() != 1 {
		return errors.New("-inside is only for the benchmark's own namespaces")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	if lacks := blockdev.Lacks(); lacks != "" {
		return fmt.Errorf("this machine lacks %s: run `packaging/deps.sh bench`", lacks)
	}
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(loopback); err != nil {
		return err
	}
	b := &speedBench{dir: dir, rounds: rounds, mounts: map[contender]string{}, speeds: speeds{}}
	if err := b.prepare(ctx); err != nil {
		return err
	}
	for _, part := range []func(context.Context) error{b.measureBlocks, b.measureFiles, b.measureLosses} {
		err := part(ctx)
		if err := errors.Join(err, b.stopPairs()); err != nil {
			return err
		}
	}
	return json.NewEncoder(os.Stdout).Encode(b.speeds)
}

// speedBench measures the speeds, in a directory that has the program.
type speedBench struct {
	worker
	dir    string
	rounds int
	pairs  []*pair
	mounts map[contender]string
	speeds speeds
}

func (b *speedBench) prepare(ctx context.Context) (err error) {
	if !images.WordPress.Unpacked() {
		return errors.New("this machine lacks WordPress: run `packaging/deps.sh bench`")
	}
	b.archive = filepath.Join(b.dir, "wordpress.tar")
	if err := tar(ctx, "cf", b.archive, "-C", filepath.Join(images.WordPress.Root(), "usr/share/wordpress"), "."); err != nil {
		return err
	}
	b.buffer, err = unix.Mmap(-1, 0, mib, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	_, err = io.ReadFull(noise(0), b.buffer)
	return err
}

// size returns that of each file system. A round of either part needs less than two stretches.
func (b *speedBench) size() int64 { return 320*mib + int64(b.rounds)*2*stretch }

// startPair mounts a new mirror for a contender. fill writes to it before that, so it leaves no marks.
func (b *speedBench) startPair(ctx context.Context, c contender, fill func(dir string) error) error {
	dir, err := os.MkdirTemp(b.dir, string(c))
	if err != nil {
		return err
	}
	p := newPair(dir, filepath.Join(b.dir, thisProgram))
	b.pairs, b.mounts[c] = append(b.pairs, p), p.mountPoint
	if err := format(ctx, p.primary, b.size()); err != nil {
		return err
	}
	if err := p.primary.Open(ctx, fill); err != nil {
		return err
	}
	if err := p.primary.Clear(ctx); err != nil {
		return err
	}
	return p.start(ctx, c != alwaysFlush)
}

// stopPairs also fails if a mirror has lost its second copy, because its figures would be those of one.
func (b *speedBench) stopPairs() (err error) {
	for _, p := range b.pairs {
		if status, failure := p.primary.Status(); status.State != blockdev.Mirrored {
			err = errors.Join(err, fmt.Errorf("the mirror on %s is %q: %s", p.mountPoint, status.State, status.Why), failure)
		}
		err = errors.Join(err, p.stop())
	}
	b.pairs = nil
	return err
}

func (b *speedBench) measureBlocks(ctx context.Context) error {
	if err := b.startPair(ctx, selfFlush, func(dir string) error { return populate(ctx, dir, b.rounds) }); err != nil {
		return err
	}
	return b.interleave(ctx, blockWorkloads, []contender{selfFlush})
}

// measureFiles has plain XFS on a loop device too, so that its flush waits for no other files of the machine.
func (b *speedBench) measureFiles(ctx context.Context) error {
	for _, c := range []contender{selfFlush, alwaysFlush} {
		if err := b.startPair(ctx, c, func(string) error { return nil }); err != nil {
			return err
		}
	}
	alone := newCopy(filepath.Join(b.dir, string(plain)), "")
	if err := format(ctx, alone, b.size()); err != nil {
		return err
	}
	return alone.Open(ctx, func(dir string) error {
		b.mounts[plain] = dir
		return b.interleave(ctx, []workload{unpacking}, []contender{plain, selfFlush, alwaysFlush})
	})
}

// interleave lets the contenders take turns. Another one begins each round.
func (b *speedBench) interleave(ctx context.Context, workloads []workload, contenders []contender) error {
	for _, w := range workloads {
		times := map[contender]figures.Spread{}
		b.speeds[w.name] = times
		for turn := range b.rounds * len(contenders) {
			round := turn / len(contenders)
			c := contenders[(turn+round)%len(contenders)]
			began := time.Now()
			err := w.run(&b.worker, ctx, b.mounts[c], round)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s on %s: %w", w.name, c, err)
			}
			times[c] = append(times[c], time.Since(began))
		}
	}
	return nil
}
