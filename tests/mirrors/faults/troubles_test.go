package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

// TestTroubles has the troubles that no power cut causes. They share a world, because making one is the slow part.
func TestTroubles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads()})
	for _, trouble := range []func(){w.unmountEnds, w.secondImageIsDeleted, w.secondKeepsBreaking, w.mountsFail, w.growthFails} {
		trouble()
		w.awaitHealth()
		w.checkRows()
	}
	w.mirrorEndsUnseen()
}

// A second copy whose link breaks after each join goes to another node.
func (w *world) secondKeepsBreaking() {
	bad, breaks, broken := w.leader.record().Second.Node, 0, uint64(0)
	w.await("a second copy on another node", func() bool {
		m := w.linked()
		if m != nil && m.Second.Node == bad && m.Epoch != broken {
			w.machine(bad).kill("run-mirror")
			breaks, broken = breaks+1, m.Epoch
		}
		return w.leader.record().Second.Node != bad
	})
	w.t.Logf("the second copy has left its node after %d breaks", breaks)
}

// The pauses between failed mounts grow, although each failure changes the record. The first mount that can succeed does.
func (w *world) mountsFail() {
	const attempts, firstPause = 4, 100 * time.Millisecond
	var mu sync.Mutex
	times := map[api.NodeID][]time.Time{}
	for _, m := range w.machines {
		m.engine.refuse.Store(new(func() error {
			mu.Lock()
			defer mu.Unlock()
			times[m.id] = append(times[m.id], time.Now())
			return fmt.Errorf("the engine refuses attempt %d", len(times[m.id]))
		}))
	}
	w.machine(w.leader.record().Primary.Node).kill("run-mirror")
	var tried []time.Time
	w.await("some failed mounts", func() bool {
		mu.Lock()
		defer mu.Unlock()
		m := w.leader.record()
		tried = slices.Clone(times[m.Primary.Node])
		return len(tried) >= attempts && strings.Contains(m.Faults[m.Primary.Node].Why, "the engine refuses")
	})
	for i := 1; i < attempts; i++ {
		if pause, least := tried[i].Sub(tried[i-1]), firstPause<<(i-1); pause < least {
			w.t.Errorf("mount %d has come %v after a failure, want at least %v", i+1, pause, least)
		}
	}
	for _, m := range w.machines {
		m.engine.refuse.Store(nil)
	}
}

// A mirror whose disk has no room for the new size goes on with the old one, and has a problem.
func (w *world) growthFails() {
	w.leader.editRecord(func(m *api.Mirror) { m.Size = 2 * diskSize })
	w.await("the problem", func() bool {
		found := mirrors.New(nil).Problems(w.leader.snap.Load(), time.Now().Add(time.Hour))
		return len(found) == 1 && strings.Contains(found[0].Why, "could not grow")
	})
	m := w.leader.record()
	if size := w.machine(m.Primary.Node).volume().Size(); size != api.MinMirrorSize {
		w.t.Errorf("the image has %d bytes", size)
	}
	w.leader.editRecord(func(m *api.Mirror) { m.Size = api.MinMirrorSize }) // awaitHealth compares so many bytes
}

// The nodes return to a state without the mirror. Each copy's files get another name than the volume's, and a user
// chooses those of the primary.
func (w *world) mirrorEndsUnseen() {
	w.awaitTidiness()
	w.leader.absent.Store(true)
	cutPower(0, w.machines...)
	m := w.leader.record()
	w.leader.commit(func(snap *api.Snapshot) []api.Change { return api.Mirrors.Delete(snap, volumeName) })
	var holders []*machine
	for _, machine := range w.machines {
		machine.boot()
		if note, _ := machine.volume().Note(); note.Whole {
			holders = append(holders, machine)
		}
	}
	w.leader.absent.Store(false)

	a := w.apps[0]
	await := func(what string, done func() bool) {
		if !eventually(done) {
			w.t.Fatalf("waited %v for %s", patience, what)
		}
	}
	await("the removal of the images", func() bool {
		return !slices.ContainsFunc(w.machines, func(m *machine) bool { return len(m.host.Names()) > 0 })
	})
	for _, holder := range holders {
		files, _ := filepath.Glob(filepath.Join(holder.engine.content(volumeName+"_mirror-*"), a.name, "*"))
		if _, err := os.Stat(holder.engine.content(volumeName)); len(files) == 0 || err == nil {
			w.t.Fatalf("%s has %d files under another name, and the volume's own name gives: %v", holder.id, len(files), err)
		}
	}

	home := w.machine(m.Primary.Node)
	retired, _ := filepath.Glob(home.engine.content(volumeName + "_mirror-*"))
	w.must(os.Rename(filepath.Dir(retired[0]), filepath.Dir(home.engine.content(volumeName))))
	home.isHome.Store(true)
	asked := a.asked.Add(1)
	await("a write to the plain volume", func() bool { return a.audits.Load() >= asked })
	w.checkRows()
}
