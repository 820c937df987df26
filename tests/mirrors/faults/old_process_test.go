package faults

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// oldProcess says what a machine's daemon takes for the work of version 0.4.
type oldProcess struct {
	runs     atomic.Bool // the present process
	hasLink  atomic.Bool // the present link
	gotLinks atomic.Bool // the daemon has handed a link to that process
}

// disguisedCopy answers like a process of version 0.4, as far as old says.
type disguisedCopy struct {
	*blockdev.Volume
	old *oldProcess
}

func (c disguisedCopy) Status() (blockdev.Status, error) {
	status, err := c.Volume.Status()
	if c.old.runs.Load() {
		status.Marks, status.Size = false, 0
	}
	if c.old.hasLink.Load() {
		status.ComparesItself = false
	}
	return status, err
}

func (c disguisedCopy) Start(ctx context.Context, cfg blockdev.Config) error {
	c.old.runs.Store(false)
	return c.Volume.Start(ctx, cfg)
}

func (c disguisedCopy) Link(epoch uint64, purpose blockdev.Purpose, socket *os.File, key []byte) error {
	c.old.hasLink.Store(false)
	if c.old.runs.Load() {
		c.old.gotLinks.Store(true)
	}
	return c.Volume.Link(epoch, purpose, socket, key)
}

// makeOld gives a copy the process and the note of version 0.4. The machine's daemon must be stopped.
func (m *machine) makeOld() {
	m.oldProcess.runs.Store(true)
	note, err := m.volume().Note()
	m.w.must(err)
	stored, err := json.Marshal(note)
	m.w.must(err)
	m.w.must(os.WriteFile(m.copyFile("copy.json"), stored, 0o600))
}

// damageLastBlock changes a block of the copy that the file system does not use.
func (m *machine) damageLastBlock() {
	f, err := os.OpenFile(m.image(), os.O_WRONLY, 0)
	m.w.must(err)
	_, err = f.WriteAt([]byte("damage"), api.MinMirrorSize-blockSize)
	m.w.must(errors.Join(err, f.Sync(), f.Close()))
}

// New daemons find processes of version 0.4, and a second copy with a wrong block. The join must make the copies equal.
func TestProcessesOf04AreReplaced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		primaryIsOld bool
		restarts     int
	}{
		"both":              {primaryIsOld: true, restarts: 1},
		"the second copy's": {primaryIsOld: false, restarts: 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, options{apps: uploads(), twoMachines: true})
			primary, second := w.sides()
			starts := w.apps[0].starts.Load()
			w.rejoin(func() {
				primary.stopDaemon()
				second.stopDaemon()
				primary.oldProcess.hasLink.Store(true)
				if c.primaryIsOld {
					primary.makeOld()
				}
				second.makeOld()
				second.damageLastBlock()
				primary.startDaemon()
				second.startDaemon()
			})
			w.checkRows()
			if restarts := int(w.apps[0].starts.Load() - starts); restarts != c.restarts || w.failedWrites.Load() > 0 {
				t.Errorf("the task has restarted %d times, want %d; %d writes have failed", restarts, c.restarts, w.failedWrites.Load())
			}
			for _, m := range w.machines {
				if old := &m.oldProcess; old.runs.Load() || old.gotLinks.Load() {
					t.Errorf("the old process on %s still runs: %t; it has got a link: %t", m.id, old.runs.Load(), old.gotLinks.Load())
				}
			}
		})
	}
}
