package faults

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// A program may write to one block several times at once. It does not matter which write ends up in the block, but
// both copies of the mirror must keep the same one.
func TestOverlappingWritesLeaveEqualCopies(t *testing.T) {
	t.Parallel()
	const blocks, writers = 1024, 4
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	primary, second := w.sides()
	primary.writeNoise("data", blocks*blockSize)
	f, err := os.OpenFile(primary.file("data"), os.O_RDWR|unix.O_DIRECT, 0)
	w.must(err)
	aligned, err := unix.Mmap(-1, 0, writers*blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	w.must(err)
	for i := range aligned {
		aligned[i] = byte('a' + i/blockSize)
	}
	for block := range int64(blocks) {
		var writes errgroup.Group
		for i := range writers {
			writes.Go(func() error {
				_, err := f.WriteAt(aligned[i*blockSize:][:blockSize], block*blockSize)
				return err
			})
		}
		w.must(writes.Wait())
	}
	w.must(errors.Join(f.Sync(), f.Close(), unix.Munmap(aligned)))

	w.awaitNoMarks()
	before, err := os.ReadFile(primary.file("data"))
	w.must(err)
	w.switchOver()
	w.await("the mount on the other machine", func() bool { return w.linked() != nil })
	after, err := os.ReadFile(second.file("data"))
	w.must(err)
	changed := 0
	for at := 0; at < len(before); at += blockSize {
		if !bytes.Equal(before[at:][:blockSize], after[at:][:blockSize]) {
			changed++
		}
	}
	if changed > 0 {
		t.Errorf("a clean switch has changed %d of %d flushed blocks", changed, blocks)
	}
}
