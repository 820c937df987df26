package main

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// joinLimit is the time without a current second copy that counts as a hang.
const joinLimit = 10 * time.Minute

// mount starts the primary's process, which begins alone.
func (v *volume) mount(ctx context.Context) error { return v.beginEpoch(ctx, wire.Mount) }

// goAlone gives up the link, and releases the writes that wait for it.
func (v *volume) goAlone(ctx context.Context) error { return v.beginEpoch(ctx, wire.GoAlone) }

// beginEpoch stands for the commit that marks the second copy as stale.
func (v *volume) beginEpoch(ctx context.Context, verb wire.Verb) error {
	v.epoch++
	v.current = false
	return v.tell(ctx, v.primary, verb)
}

// join returns when the second copy is current.
func (v *volume) join(ctx context.Context) error {
	for start := time.Now(); time.Since(start) < joinLimit; wait.Sleep(ctx, 500*time.Millisecond) {
		if err := v.steer(ctx); err != nil || v.current {
			return err
		}
	}
	return fmt.Errorf("%s: the second copy is not current after %s", v.name, joinLimit)
}

// steer takes the daemon's next step towards two current copies. It fails if the primary's process has ended.
func (v *volume) steer(ctx context.Context) error {
	status, err := v.call(ctx, v.primary, wire.Status)
	v.hasHung = v.hasHung || status.Hangs
	switch {
	case err != nil:
		return err
	case status.State == blockdev.Broken:
		return v.afterBreak(ctx, status.Why)
	case status.State == blockdev.Alone && v.invited != v.epoch:
		v.invited = v.epoch
		if err := v.tell(ctx, v.primary, wire.Invite); err != nil {
			return v.afterBreak(ctx, err.Error())
		}
	case status.State == blockdev.Mirrored && !v.current:
		v.current = true
		v.sent = status.Sent
		v.pair.say("%s: both copies are current in epoch %d; the join sent %d KiB", v.name, v.epoch, v.sent>>10)
		return v.tell(ctx, v.second, wire.MarkWhole)
	}
	return nil
}

// afterBreak counts a broken link or a failed invitation, and goes on alone.
func (v *volume) afterBreak(ctx context.Context, why string) error {
	if err := v.pair.checkLogs(); err != nil { // a killed process breaks the link too
		return err
	}
	if !v.mayBreak {
		return fmt.Errorf("the link of %s has broken: %s", v.name, why)
	}
	v.breaks++
	v.pair.say("%s: break %d of the link: %s", v.name, v.breaks, why)
	return v.goAlone(ctx)
}

// awaitBreak waits until the primary's process has noticed that its link is gone.
func (v *volume) awaitBreak(ctx context.Context) error {
	for start := time.Now(); time.Since(start) < hangLimit; wait.Sleep(ctx, 500*time.Millisecond) {
		status, err := v.call(ctx, v.primary, wire.Status)
		if err != nil || status.State == blockdev.Broken {
			return err
		}
	}
	return fmt.Errorf("%s: the link still holds after %s", v.name, hangLimit)
}
