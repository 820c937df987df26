package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// shutdownLimit is the time after which a shutdown counts as a hang.
const shutdownLimit = 15 * time.Minute

// cleanJoin is the most that a join may send after a clean unmount, in bytes.
const cleanJoin = 8 << 20

// ending is a way to end a machine.
type ending struct {
	target   string // of systemd
	lastLine string // of the kernel
	silent   bool   // the peer cannot be reached
}

const (
	restarted   = "reboot: Restarting system"
	poweredDown = "reboot: Power down"
)

func (e ending) String() string {
	if e.silent {
		return e.target + "-silent"
	}
	return e.target + "-alive"
}

// reboot reboots a machine whose peer is alive.
func reboot(ctx context.Context, p *pair) error {
	return shutDown(ctx, p, ending{"reboot", restarted, false}, p.crossed(true))
}

// otherShutdowns tries the other endings.
func otherShutdowns(ctx context.Context, p *pair) error {
	for i, e := range []ending{{"poweroff", poweredDown, true}, {"poweroff", poweredDown, false}, {"reboot", restarted, true}} {
		if err := shutDown(ctx, p, e, p.crossed(i == 0)); err != nil {
			return fmt.Errorf("%s: %w", e, err)
		}
	}
	return nil
}

// shutDown ends n1 under two crossed mirrors, and boots it again. Both second copies must be able to take over,
// and must then join by their marks.
func shutDown(ctx context.Context, p *pair, e ending, volumes []*volume) error {
	own, other := volumes[0], volumes[1]
	// An unmount has only a minute, which may be too short for more dirty pages in an emulated machine.
	if err := p.n1.do(ctx, "echo %d >/proc/sys/vm/dirty_bytes", 4<<20); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.start(ctx) }); err != nil {
		return err
	}
	wait.Sleep(ctx, settle) // dirty pages pile up
	if err := endMachine(ctx, p, e); err != nil {
		return err
	}
	if err := own.readAcknowledged(ctx); err != nil {
		return err
	}
	if err := other.awaitBreak(ctx); err != nil {
		return err
	}
	if err := other.release(ctx); err != nil {
		return err
	}
	p.n1.forgetLog()
	if err := p.n1.boot(ctx); err != nil {
		return err
	}
	if err := p.mend(ctx); err != nil {
		return err
	}
	if err := own.mount(ctx); err != nil {
		return err
	}
	if err := each(volumes, func(v *volume) error { return v.rejoin(ctx) }); err != nil {
		return err
	}
	if !e.silent && own.sent > cleanJoin {
		return fmt.Errorf("%s was unmounted cleanly, but its join sent %d KiB", own.name, own.sent>>10)
	}
	if err := own.startWriters(ctx, wire.Buffered); err != nil { // the flushed writer would write lost records again
		return err
	}
	return finish(ctx, volumes...)
}

// rejoin checks the second copy before the join, which would hide a loss.
func (v *volume) rejoin(ctx context.Context) error {
	if err := v.checkSecond(ctx); err != nil {
		return err
	}
	return v.joinByMarks(ctx)
}

// endMachine asks systemd to end n1, and waits until the kernel has done so.
func endMachine(ctx context.Context, p *pair, e ending) error {
	m := p.n1
	if e.silent {
		if err := p.cut(ctx); err != nil {
			return err
		}
		wait.Sleep(ctx, settle)
	}
	if err := p.checkLogs(); err != nil {
		return err
	}
	m.forgetLog()
	start := time.Now()
	// The agent may be stopped before it answers. The console shows whether the command worked.
	_ = m.do(ctx, "systemctl start --no-block --job-mode=replace-irreversibly %s.target", e.target)
	select {
	case <-m.ended:
	case <-time.After(shutdownLimit):
		return fmt.Errorf("the machine still runs after %s", shutdownLimit)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	log := m.log()
	if !strings.Contains(log, e.lastLine) {
		return fmt.Errorf("the machine ended without %q", e.lastLine)
	}
	p.say("%s: the machine ended after %.0f s; first disk error: %q", e, time.Since(start).Seconds(), diskTrouble.FindString(log))
	if e.silent { // the unmount cannot finish, so the volume ends as in a power cut
		return nil
	}
	return m.checkLog()
}
