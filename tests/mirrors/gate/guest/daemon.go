package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// localCopy is the machine's copy of a volume during one call. Its methods use pkg/storage/mirrors/blockdev in the same order as
// pkg/storage/mirrors does. They run in the agent, so they need no new process when memory is short.
type localCopy struct {
	*blockdev.Volume
	call wire.Call
}

func newLocalCopy(call wire.Call) localCopy {
	host := &blockdev.Host{
		StateDir: call.StateDir, RunDir: "/run/orch/mirrors",
		Command: []string{wire.Orch, "run-mirror"}, UnitProgram: wire.Orch, Patience: call.Patience,
	}
	return localCopy{host.Volume(call.Volume), call}
}

// obey carries out a call. Only wire.Status returns a status.
func obey(ctx context.Context, call wire.Call) (status blockdev.Status, err error) {
	switch c := newLocalCopy(call); call.Verb {
	case wire.Status:
		status, err = c.status()
	case wire.Create:
		err = c.create(ctx)
	case wire.Mount:
		err = c.mount(ctx)
	case wire.Invite:
		err = c.invite()
	case wire.MarkWhole:
		err = c.setNote(api.MirrorCopy{Whole: true})
	case wire.GoAlone:
		err = c.goAlone()
	case wire.Unmount:
		err = c.unmount(ctx)
	case wire.Clear:
		err = c.Clear(ctx)
	case wire.Remove:
		err = c.Remove()
	default:
		err = errors.New("the verb is unknown")
	}
	return status, err
}

func (c localCopy) status() (blockdev.Status, error) {
	status, err := c.Status()
	if why := c.Fault(); why != "" {
		return status, errors.New(why)
	}
	return status, err
}

// setNote writes a note with the call's epoch.
func (c localCopy) setNote(note api.MirrorCopy) error {
	note.ID, note.Epoch = c.Name, c.call.Epoch
	return c.SetNote(note)
}

// claim notes the epoch in which the primary begins alone.
func (c localCopy) claim() error { return c.setNote(api.MirrorCopy{Whole: true, Primary: true}) }

func (c localCopy) create(ctx context.Context) error {
	if err := c.setNote(api.MirrorCopy{}); err != nil {
		return err
	}
	return c.Format(ctx, wire.VolumeSize)
}

func (c localCopy) mount(ctx context.Context) error {
	dir := wire.MountPoint(c.Name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := c.Check(ctx, blockdev.CheckMarked); err != nil {
		return err
	}
	if err := c.claim(); err != nil {
		return err
	}
	return c.Start(ctx, blockdev.Config{Epoch: c.call.Epoch, MountPoint: dir, SelfFlush: c.call.SelfFlush})
}

func (c localCopy) goAlone() error {
	if err := c.claim(); err != nil {
		return err
	}
	return c.GoAlone(c.call.Epoch)
}

// unmount returns when the primary's process has ended.
func (c localCopy) unmount(ctx context.Context) error {
	if err := c.Stop(); err != nil {
		return err
	}
	wait.Poll(ctx, 250*time.Millisecond, func() bool {
		_, err := c.Status()
		return errors.Is(err, blockdev.ErrNoProcess)
	})
	if why := c.Fault(); why != "" {
		return fmt.Errorf("the process has ended with a fault: %s", why)
	}
	return c.Clear(ctx)
}
