package main

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// oldestXFS makes mkfs.xfs use only the features of Linux 6.1.
const oldestXFS = "/usr/share/xfsprogs/mkfs/lts_6.1.conf"

// fullDisk fills the file systems under the copies of two mirrors, ext4 and XFS. Nothing may fail.
func fullDisk(ctx context.Context, p *pair) error {
	err := each(p.machines(), func(m *machine) error {
		return m.do(ctx, "mkfs.xfs -qf -c options=%s /dev/vdb; mkdir /xfs; mount -t xfs /dev/vdb /xfs", oldestXFS)
	})
	if err != nil {
		return err
	}
	volumes := p.crossed(true)
	volumes[1].stateDir = "/xfs/mirrors"
	if err := each(volumes, func(v *volume) error { return v.writeOnFullDisks(ctx) }); err != nil {
		return err
	}
	return each(p.machines(), func(m *machine) error { return m.do(ctx, "umount /xfs; rmdir /xfs") })
}

// writeOnFullDisks keeps both disks full while the writers write 16 MiB, and through a join after that.
func (v *volume) writeOnFullDisks(ctx context.Context) error {
	const amount = 16 << 20 / wire.BufferedWrite
	if err := v.create(ctx); err != nil {
		return err
	}
	if err := each(v.machines(), func(m *machine) error { return v.fillDisk(ctx, m) }); err != nil {
		return err
	}
	kinds := []string{wire.Flushed, wire.Buffered, wire.Scattered}
	if err := v.startWriters(ctx, kinds...); err != nil {
		return err
	}
	for now := (progress{}); now[wire.Buffered].Writes < amount; wait.Sleep(ctx, time.Second) {
		err := v.awaitWrites(ctx, now, kinds...)
		if err == nil {
			now, err = v.progress(ctx)
		}
		if err != nil {
			return err
		}
	}
	if err := v.steer(ctx); err != nil { // the link must have held
		return err
	}
	if err := v.goAlone(ctx); err != nil {
		return err
	}
	if err := finish(ctx, v); err != nil {
		return err
	}
	return each(v.machines(), func(m *machine) error { return m.do(ctx, "rm %s/filler; sync -f %[1]s", v.stateDir) })
}

func (v *volume) fillDisk(ctx context.Context, m *machine) error {
	free, err := m.output(ctx, "guest fill %s; stat -f -c %%a %[1]s", v.stateDir)
	if err == nil {
		v.pair.say("%s: %s blocks are available in %s of %s", v.name, free, v.stateDir, m)
	}
	return err
}
