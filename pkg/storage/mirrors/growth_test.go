package mirrors

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// redeploy gives the mirror "data" other settings, and reports whether the deploy announces a restart.
func (w *world) redeploy(edit func(*api.MirrorSpec)) (announcesRestart bool) {
	w.Helper()
	spec := w.mirror("data").MirrorSpec
	edit(&spec)
	service := api.ServiceSpec{Name: "shop_db", Mode: api.ModeReplicated, Replicas: 1}
	service.Task.Image, service.Task.Mounts = "db", []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
	plan, err := w.make(change.Deploy{DeployRequest: &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{service}, Mirrors: []api.MirrorSpec{spec}}})
	if err != nil {
		w.Fatal(err)
	}
	w.snap = plan.After()
	w.lead()
	return strings.Contains(strings.Join(plan.Consequences().Warnings, "\n"), "its tasks restart")
}

func double(spec *api.MirrorSpec) { spec.Size *= 2 }

func TestOnlyGrowthLeavesTheTasksRunning(t *testing.T) {
	for name, c := range map[string]struct {
		edit     func(*api.MirrorSpec)
		restarts bool
	}{
		"a larger size": {double, false},
		"another flush": {func(s *api.MirrorSpec) { s.SelfFlush = true }, true},
		"both":          {func(s *api.MirrorSpec) { double(s); s.SelfFlush = true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "data")
			announced := w.redeploy(c.edit)
			if ordered := w.mirror("data").Order == api.MirrorMount; ordered != c.restarts || announced != c.restarts {
				t.Errorf("a restart is ordered: %t, and announced: %t; want %t", ordered, announced, c.restarts)
			}
		})
	}
}

// A daemon of version 0.6 keeps a process of 0.4, and reports that.
func TestOlderProcessGrowsByAMount(t *testing.T) {
	w := newWorld(t, "data")
	w.redeploy(double)
	w.reports(func(s *volume.MirrorStatus) { s.MustRemount = true })
	w.has("data", "a=b next:b mount")
	w.does("data", "a", volume.Mount)
	w.has("data", "a>b next:b")
}

// failToGrow doubles the size of the mirror "data", for which b lacks the room. It returns the size that stays.
func (w *world) failToGrow() (before int64) {
	before = w.mirror("data").Size
	w.redeploy(double)
	w.does("data", "a", volume.Mount)
	w.does("data", "a", volume.EndJoin)
	w.reports(func(s *volume.MirrorStatus) {
		s.Total, s.Cramped = before-64<<20, volume.MirrorCramped{Size: before, Hostname: "b"}
	})
	return before
}

func TestRestoreNeedsNoRoomForAFailedGrowth(t *testing.T) {
	w := newWorld(t, "data")
	before := w.failToGrow()
	dropped := w.mirror("data")
	dropped.Order, dropped.Second = api.MirrorDrop, api.MirrorSide{}
	w.commit(api.Mirrors.Put(w.snap, "data", dropped))
	w.lead()
	if m := w.mirror("data"); m.ID == dropped.ID || m.Size != before {
		t.Errorf("the mirror for the restored files is %+v", m)
	}
}

// The daemon is new, so only the record says that the silent node was full.
func TestSilenceOfAFullNodeStartsNoGrowth(t *testing.T) {
	d := newDesk(newWorld(t, "data"), "a")
	d.failToGrow()
	d.set(func(n *api.Node) { n.State = api.NodeDown }, "b")
	d.does("data", "a", volume.GoAlone)
	if full := d.local.fullPartner(t.Context(), d.mirror("data")); full != "b" {
		t.Errorf("the growth waits for %q", full)
	}
}

func TestTwoMirrorsDoNotCountOnTheSameRoom(t *testing.T) {
	d := newDesk(newWorld(t, "data", "files"), "b")
	size := d.mirror("data").Size
	d.local.Machine.Room = func() (int64, error) { return size * 3 / 2, nil }
	if data, files := *d.local.largestCopy("data"), *d.local.largestCopy("files"); data < size || files >= size {
		t.Errorf("the copies may grow to %d and %d MiB", data>>20, files>>20)
	}
}

// A typing error must not stay for good: the advice leads back to the size that the images have.
func TestFailedGrowthCanBeTakenBack(t *testing.T) {
	w := newWorld(t, "data")
	before := w.failToGrow()
	w.tells("volume-filling", "the disk of b lacks the room", "size: 1024m")
	if w.redeploy(func(s *api.MirrorSpec) { s.Size = before }) || w.mirror("data").Order != "" {
		t.Error("the tasks restart")
	}
	w.tells()
}

func TestRoomIsThatOfTheCopiesDisk(t *testing.T) {
	d := newDesk(newWorld(t, "data"), "a")
	d.local.Host.StateDir = filepath.Join(t.TempDir(), "mirrors")
	d.commit(nil, os.Symlink("/proc", d.local.Host.StateDir)) // another file system, without any room
	if got, err := d.local.room(t.Context(), &api.VolumeNames{}); err != nil || got.Free > 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}
