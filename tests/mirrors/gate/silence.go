package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// settle is the time in which replies that were on their way have reached the writers.
const settle = 10 * time.Second

// silentPeer lets the writes of two mirrors wait. One loses its second copy's process, which resets the link.
// The packets of the other just vanish. Neither goes on by itself when the network returns.
func silentPeer(ctx context.Context, p *pair) error {
	reset, silent := p.volume(p.n1, p.n2, false), p.volume(p.n1, p.n2, true)
	volumes := []*volume{reset, silent}
	if err := each(volumes, func(v *volume) error { return v.start(ctx) }); err != nil {
		return err
	}
	if err := reset.tell(ctx, reset.second, wire.Clear); err != nil {
		return err
	}
	if err := p.cut(ctx); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.awaitBreak(ctx) }); err != nil {
		return err
	}
	wait.Sleep(ctx, settle)
	probed := probe(ctx, p)
	if err := each(volumes, func(v *volume) error { return v.expectWaiting(ctx, p.opt.silence) }); err != nil {
		return err
	}
	if err := p.mend(ctx); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.expectWaiting(ctx, settle) }); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.release(ctx) }); err != nil {
		return err
	}
	if err := probed(); err != nil {
		return err
	}
	return each(volumes, func(v *volume) error {
		if err := v.checkSecond(ctx); err != nil {
			return err
		}
		return finish(ctx, v)
	})
}

// expectWaiting fails if a flush returns or a write fails during the given time.
func (v *volume) expectWaiting(ctx context.Context, duration time.Duration) error {
	before, err := v.progress(ctx)
	if err != nil {
		return err
	}
	wait.Sleep(ctx, duration)
	after, err := v.progress(ctx)
	if err != nil {
		return err
	}
	flushed := after[wire.Flushed].Writes - before[wire.Flushed].Writes
	v.pair.say("%s: %d flushes returned in %s, and %d before", v.name, flushed, duration, before[wire.Flushed].Writes)
	if flushed != 0 {
		return fmt.Errorf("%s acknowledged writes without its peer", v.name)
	}
	return after.failure()
}

// release has the primary go on alone, and waits until flushes return again. It notes the records that were
// acknowledged until then, which the second copy must have.
func (v *volume) release(ctx context.Context) error {
	before, err := v.progress(ctx)
	if err != nil {
		return err
	}
	v.acknowledged = before[wire.Flushed].Writes
	start := time.Now()
	if err := v.goAlone(ctx); err != nil {
		return err
	}
	if err := v.awaitWrites(ctx, before, wire.Flushed); err != nil {
		return err
	}
	v.pair.say("%s: flushes return %.1f s after the release", v.name, time.Since(start).Seconds())
	return nil
}

// probes are things that the rest of a machine does.
var probes = []struct{ name, command string }{
	{"flush 4 KiB on the root", "dd if=/dev/zero of=/var/small bs=4k count=1 conv=fsync"},
	{"allocate 100 MiB", "dd if=/dev/zero of=/dev/null bs=100M count=1"},
	{"run a unit", "systemd-run -p Type=oneshot true"},
	{"write and flush 32 MiB on the root", "dd if=/dev/zero of=/var/large bs=1M count=32 conv=fsync"},
	{"sync the root", "sync -f /"},
	{"df", "df -a"},
	{"allocate until the OOM kill", "echo 1000 >/proc/self/oom_score_adj; tail /dev/zero || test $? = 137"},
	{"sync", "sync"},
}

// probe runs the probes on n1 in order, and prints how long each takes. If a probe is slow, the next
// one starts anyway. The returned function waits until all probes have ended.
func probe(ctx context.Context, p *pair) (await func() error) {
	const patience = 30 * time.Second
	results := make(chan error, len(probes))
	go func() {
		for _, probe := range probes {
			turn, next := context.WithTimeout(ctx, patience)
			go func() {
				defer next()
				start := time.Now()
				err := p.n1.do(ctx, "%s", probe.command)
				p.say("meanwhile, %s: %.1f s", probe.name, time.Since(start).Seconds())
				results <- err
			}()
			<-turn.Done()
		}
	}()
	return func() (err error) {
		for range probes {
			err = errors.Join(err, <-results)
		}
		return err
	}
}
