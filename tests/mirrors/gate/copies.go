package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"

	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// finish stops volumes, and only then checks them: the checks would starve the link of a volume that still runs.
func finish(ctx context.Context, volumes ...*volume) error {
	if err := each(volumes, func(v *volume) error { return v.stopSound(ctx) }); err != nil {
		return err
	}
	return each(volumes, func(v *volume) error { return v.checkAndRemove(ctx) })
}

// stopSound stops a volume whose writers must have had no error.
func (v *volume) stopSound(ctx context.Context) error {
	if err := v.join(ctx); err != nil {
		return err
	}
	now, err := v.progress(ctx)
	if err != nil {
		return err
	}
	v.pair.say("%s: %s", v.name, now)
	if err := now.failure(); err != nil {
		return err
	}
	return v.stop(ctx)
}

func (v *volume) checkAndRemove(ctx context.Context) error {
	if err := v.checkBoth(ctx); err != nil {
		return err
	}
	if v.hasHung {
		return fmt.Errorf("the primary of %s has reported a hanging disk, so a cluster would have failed over", v.name)
	}
	return each(v.machines(), func(m *machine) error { return v.tell(ctx, m, wire.Remove) })
}

// checkBoth fails unless the copies of a stopped volume are equal and sound. The host compares them, because that is faster.
func (v *volume) checkBoth(ctx context.Context) error {
	v.pair.exporting.Lock()
	defer v.pair.exporting.Unlock()
	if err := each(v.machines(), func(m *machine) error { return v.export(ctx, m) }); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "cmp", v.primary.exportDisk(), v.second.exportDisk()).CombinedOutput(); err != nil {
		return fmt.Errorf("compare the copies of %s: %w: %s", v.name, err, out)
	}
	v.pair.say("%s: the copies are equal", v.name)
	return v.checkExport(ctx, v.second)
}

// checkSecond ends the second copy's process, and fails unless that copy could take over.
func (v *volume) checkSecond(ctx context.Context) error {
	if err := v.tell(ctx, v.second, wire.Clear); err != nil {
		return err
	}
	v.pair.exporting.Lock()
	defer v.pair.exporting.Unlock()
	if err := v.export(ctx, v.second); err != nil {
		return err
	}
	return v.checkExport(ctx, v.second)
}

// export writes a machine's copy to its export disk. A check mounts that disk, so the copy stays as the product left it.
func (v *volume) export(ctx context.Context, m *machine) error {
	return m.do(ctx, "dd if=%s of=/dev/vdc bs=4M count=%d iflag=direct,count_bytes oflag=direct", v.image(), wire.VolumeSize)
}

// checkExport fails unless the exported copy has the acknowledged records and a sound file system.
func (v *volume) checkExport(ctx context.Context, m *machine) error {
	out, err := m.output(ctx, `mkdir -p /run/export; mount -t xfs -o nouuid /dev/vdc /run/export; guest count /run/export; umount /run/export
		report=$(xfs_repair -n /dev/vdc 2>&1) || { echo "$report"; false; }`)
	if err != nil {
		return err
	}
	if have, err := strconv.Atoi(out); err != nil || have < v.acknowledged {
		return fmt.Errorf("the copy of %s on %s has %s of %d acknowledged records", v.name, m, out, v.acknowledged)
	}
	v.pair.say("%s: the copy on %s is sound, with %s records of %d acknowledged", v.name, m, out, v.acknowledged)
	return nil
}
