package main

import (
	"context"
	"fmt"

	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// The decoy is a difference that no copy has marked. It is in the volume's last block, which the writers do not reach.
const (
	decoy      = "decoy"
	decoyBlock = wire.VolumeSize/4096 - 1
)

// joinByMarks is join for a second copy without a process. It fails if the join looks at more than the marked regions.
// The bytes that were sent would not show that: a comparison of everything also sends only the differences.
func (v *volume) joinByMarks(ctx context.Context) error {
	const write = "dd of=%[1]s bs=4096 seek=%[2]d count=1 conv=notrunc,sync,fsync oflag=direct"
	// A new modification time would show the product that another program has written.
	const plant = "touch -r %[1]s %[1]s.time; echo %[3]s | " + write + "; touch -r %[1]s.time %[1]s"
	if err := v.second.do(ctx, plant, v.image(), decoyBlock, decoy); err != nil {
		return err
	}
	if err := v.join(ctx); err != nil {
		return err
	}
	found, err := v.second.output(ctx, `dd if=%s bs=4096 skip=%d count=1 iflag=direct status=none | tr -d '\0'`, v.image(), decoyBlock)
	if err != nil {
		return err
	}
	if found != decoy {
		return fmt.Errorf("%s did not join by its marks: the join has overwritten a block that nothing had marked", v.name)
	}
	v.pair.say("%s: the join went by the marks", v.name)
	return v.second.do(ctx, write+" </dev/zero", v.image(), decoyBlock)
}
