package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// boundDirtyPages limits the whole machine where the product cannot limit its device, as on Linux 6.1. A flush waits
// behind the dirty pages, and an emulated machine without memory needs ten minutes for the usual amount.
const boundDirtyPages = "test -e /sys/block/vda/bdi/strict_limit || echo 4194304 >/proc/sys/vm/dirty_bytes"

// fullMachine writes to two crossed mirrors while a hog on each machine takes the memory.
func fullMachine(ctx context.Context, p *pair) error {
	volumes := p.crossed(true)
	for _, v := range volumes {
		// An emulated CPU needs minutes to reclaim memory. The usual limits would break the links at once, and so would
		// hide two mirrors that wait for each other.
		v.patience.Silence, v.patience.Stall = hangLimit, hangLimit
	}
	if err := each(p.machines(), func(m *machine) error { return m.do(ctx, boundDirtyPages) }); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.start(ctx) }); err != nil {
		return err
	}
	err := each(p.machines(), func(m *machine) error {
		return m.do(ctx, "guest protected; %s -u hog -p OOMScoreAdjust=1000 -p Restart=always -p StartLimitIntervalSec=0 guest hog", startUnit)
	})
	if err != nil {
		return err
	}
	p.say("%s of pressure begin", p.opt.pressure)
	if err := watchAll(ctx, volumes); err != nil {
		return err
	}
	if err := each(p.machines(), func(m *machine) error { return m.do(ctx, "systemctl stop hog") }); err != nil {
		return err
	}
	return finish(ctx, volumes...)
}

// watchAll watches the volumes until the time of pressure is over, or one of them fails.
func watchAll(ctx context.Context, volumes []*volume) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, v := range volumes {
		v.mayBreak = true // a starved machine can stall for longer than the product's patience
		group.Go(func() error { return (&watch{volume: v}).run(ctx) })
	}
	return group.Wait()
}

// watch follows a volume and its primary's memory under pressure.
type watch struct {
	*volume
	samples    samples
	now, last  progress      // last is from when all writers had last moved
	moved      time.Time     // when that was
	wasCurrent time.Time     // when both copies were last seen current
	single     time.Duration // without a current second copy, in all
}

func (w *watch) run(ctx context.Context) error {
	const interval, reportEvery = 2 * time.Second, 2 * time.Minute
	defer w.report()
	start := time.Now()
	w.moved, w.wasCurrent = start, start
	for reported := start; time.Since(start) < w.pair.opt.pressure; wait.Sleep(ctx, interval) {
		if err := w.lookAtWriters(ctx); err != nil {
			return err
		}
		if err := w.lookAtLink(ctx); err != nil {
			return err
		}
		if time.Since(reported) > reportEvery {
			reported = time.Now()
			w.report()
		}
	}
	if w.samples.growth("stalls") == 0 {
		return fmt.Errorf("no process of %s had to reclaim memory", w.primary)
	}
	return nil
}

// lookAtWriters samples the memory, and fails if a writer fails or hangs.
func (w *watch) lookAtWriters(ctx context.Context) error {
	s, err := sampleMemory(ctx, w.primary)
	if err != nil {
		return err
	}
	w.samples = append(w.samples, s)
	if w.now, err = w.progress(ctx); err != nil {
		return err
	}
	if w.now.isAhead(w.last, wire.Flushed, wire.Buffered) {
		w.last, w.moved = w.now, time.Now()
	}
	if time.Since(w.moved) > hangLimit {
		return fmt.Errorf("%s hangs: %s", w.name, w.now)
	}
	return w.now.failure()
}

// lookAtLink steers the volume, and fails if its second copy stays stale.
func (w *watch) lookAtLink(ctx context.Context) error {
	wasStale := !w.current
	if err := w.steer(ctx); err != nil {
		return err
	}
	stale := time.Since(w.wasCurrent)
	switch {
	case w.current:
		if wasStale {
			w.single += stale
		}
		w.wasCurrent = time.Now()
	case stale > joinLimit:
		return fmt.Errorf("%s: the second copy is not current after %s", w.name, joinLimit)
	}
	return nil
}

func (w *watch) report() {
	single := w.single
	if !w.current {
		single += time.Since(w.wasCurrent)
	}
	w.pair.say("%s: %s; %d breaks of the link, %.0f s with one copy; %s: %s", w.name, w.now, w.breaks, single.Seconds(), w.primary, w.samples)
}
