package faults

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// The scattering app's file has a block for each row, and between those, blocks for noise.
const (
	scatterSize = 200 << 20
	scatterRows = scatterSize / blockSize / 2
)

// scatter returns a writer of blocks in regions that have no mark. The other apps keep their few regions marked, so
// they would not notice a mark that is lost.
func scatter() []*app {
	a := &app{name: "scatter"}
	a.open = func(dir, _ string) (table, error) { return openScattered(filepath.Join(dir, "blocks"), &a.next) }
	return []*app{a}
}

type scatteredTable struct {
	*os.File
	last   *atomic.Int64 // the highest row so far
	buffer []byte
}

func openScattered(path string, last *atomic.Int64) (table, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_DIRECT, 0o600)
	if err != nil {
		return nil, err
	}
	t := scatteredTable{File: f, last: last}
	t.buffer, err = unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned for direct I/O
	if err == nil {
		err = f.Truncate(scatterSize)
	}
	if err == nil && last.Load() == 0 {
		err = unix.Fallocate(int(f.Fd()), 0, 0, scatterSize)
	}
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (t scatteredTable) Close() error { return errors.Join(unix.Munmap(t.buffer), t.File.Close()) }

// rowOffset puts neighbouring rows into distant regions.
func rowOffset(id int64) int64 { return id * 7919 % scatterRows * 2 * blockSize }

func rowBlock(id int64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(id)), blockSize/8)
}

// insert flushes its row. The noise after it stays unflushed for a while, so the copies differ after a power cut.
func (t scatteredTable) insert(ctx context.Context, id int64) error {
	copy(t.buffer, rowBlock(id))
	if _, err := t.WriteAt(t.buffer, rowOffset(id)); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(t.Fd())); err != nil {
		return err
	}
	for range 2 {
		if _, err := t.WriteAt(t.buffer, (2*rand.Int64N(scatterRows)+1)*blockSize); err != nil {
			return err
		}
	}
	wait.Sleep(ctx, 100*time.Millisecond)
	return nil
}

func (t scatteredTable) intact(context.Context) (map[int64]bool, error) {
	intact := map[int64]bool{}
	for id := int64(1); id <= t.last.Load(); id++ {
		if _, err := t.ReadAt(t.buffer, rowOffset(id)); err != nil {
			return nil, err
		}
		intact[id] = bytes.Equal(t.buffer, rowBlock(id))
	}
	return intact, nil
}
