package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// volume is a mirror. It has the place of the record in Raft.
type volume struct {
	pair            *pair
	name            string
	primary, second *machine
	stateDir        string // on both machines
	selfFlush       bool
	patience        blockdev.Patience

	epoch        uint64
	invited      uint64 // the epoch of the last invitation
	current      bool   // the second copy
	mayBreak     bool   // a broken link leads to a new join, and is no failure
	breaks       int
	hasHung      bool  // see blockdev.Status.Hangs
	sent         int64 // bytes of the last join
	acknowledged int   // records that each current copy must have
	decoyBlock   int64 // see reserveDecoy
}

// crossed returns two volumes, with n1 and n2 as their primaries. The first has `flush: self` if firstFlushesItself,
// and otherwise the second.
func (p *pair) crossed(firstFlushesItself bool) []*volume {
	return []*volume{p.volume(p.n1, p.n2, firstFlushesItself), p.volume(p.n2, p.n1, !firstFlushesItself)}
}

// volume returns a new volume, whose name tells its way to flush.
func (p *pair) volume(primary, second *machine, selfFlush bool) *volume {
	p.volumes++
	name := fmt.Sprint("default-", p.volumes)
	if selfFlush {
		name = fmt.Sprint("self-", p.volumes)
	}
	return &volume{pair: p, name: name, primary: primary, second: second, stateDir: "/var/lib/mirrors", selfFlush: selfFlush, patience: blockdev.DefaultPatience}
}

func (v *volume) machines() []*machine { return []*machine{v.primary, v.second} }

// image returns the file with a machine's copy.
func (v *volume) image() string { return v.stateDir + "/" + v.name + "/disk.img" }

// call has a machine's agent take a step with its copy, in the present epoch.
func (v *volume) call(ctx context.Context, m *machine, verb wire.Verb) (blockdev.Status, error) {
	response, err := m.ask(ctx, wire.Request{Call: &wire.Call{
		Verb: verb, Volume: v.name, StateDir: v.stateDir, Epoch: v.epoch, SelfFlush: v.selfFlush, Patience: v.patience, Second: v.second.address(),
	}})
	if err != nil {
		return response.Status, fmt.Errorf("%s %s on %s: %w", verb, v.name, m, err)
	}
	return response.Status, nil
}

// tell is call without the status.
func (v *volume) tell(ctx context.Context, m *machine, verb wire.Verb) error {
	_, err := v.call(ctx, m, verb)
	return err
}

// start creates the volume, and starts its writers.
func (v *volume) start(ctx context.Context) error {
	if err := v.create(ctx); err != nil {
		return err
	}
	if err := v.reserveDecoy(ctx); err != nil {
		return err
	}
	return v.startWriters(ctx, wire.Flushed, wire.Buffered)
}

// create returns when the volume is mounted, and both copies are current.
func (v *volume) create(ctx context.Context) error {
	if err := v.tell(ctx, v.primary, wire.Create); err != nil {
		return err
	}
	if err := v.mount(ctx); err != nil {
		return err
	}
	return v.join(ctx)
}

// startUnit starts a service whose output goes to the console.
const startUnit = "systemd-run --quiet --collect -p StandardOutput=file:/dev/kmsg"

// startWriters returns when each writer has written.
func (v *volume) startWriters(ctx context.Context, kinds ...string) error {
	// Docker gives a container 10 s too. The OOM killer may take a second victim before the hog has ended.
	err := v.primary.do(ctx, "%s -u %s-writers -p After=docker.service -p TimeoutStopSec=10 -p OOMScoreAdjust=-1000 guest write %[2]s %s",
		startUnit, v.name, strings.Join(kinds, " "))
	if err != nil {
		return err
	}
	return v.awaitWrites(ctx, nil, kinds...)
}

// stop stops the writers, unmounts the volume, and ends the processes of both copies.
func (v *volume) stop(ctx context.Context) error {
	// The dirty pages of an emulated machine may take minutes, so they go before the unmount.
	if err := v.primary.do(ctx, "systemctl stop %s-writers; sync -f %s", v.name, wire.MountPoint(v.name)); err != nil {
		return err
	}
	if err := v.readAcknowledged(ctx); err != nil {
		return err
	}
	if err := v.tell(ctx, v.primary, wire.Unmount); err != nil {
		return err
	}
	return v.tell(ctx, v.second, wire.Clear)
}

// readAcknowledged notes the number of flushed records that the writers printed when they stopped.
func (v *volume) readAcknowledged(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hangLimit)
	defer cancel()
	prefix, _, _ := strings.Cut(wire.Acknowledged, "%d")
	var records int
	printed := wait.Poll(ctx, 250*time.Millisecond, func() bool {
		_, rest, _ := strings.Cut(v.primary.log(), fmt.Sprintf(prefix, v.name))
		number, _, isWhole := strings.Cut(rest, "\n")
		_, err := fmt.Sscan(number, &records)
		return isWhole && err == nil
	})
	if !printed {
		return fmt.Errorf("the writers of %s printed no last line", v.name)
	}
	v.acknowledged = max(v.acknowledged, records)
	return nil
}
