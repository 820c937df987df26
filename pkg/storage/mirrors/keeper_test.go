package mirrors

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/agents"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// desk is one node's keeper of the mirror "data". The test takes its steps. The image is a directory with one file.
type desk struct {
	*world
	Engine // only for the methods that no step calls
	local  *localCopy
	dir    string
	loops  sync.WaitGroup

	losesProposals, losesVerdicts bool
	whileOpen                     func()
	refusesRemoval                error // of a volume
}

type deskCopy struct {
	*blockdev.Volume
	d *desk
}

func (c deskCopy) Clear(context.Context) error { return nil }

func (c deskCopy) Open(_ context.Context, use func(string) error) error {
	c.d.whileOpen()
	return use(filepath.Join(c.d.dir, "image"))
}

func (c deskCopy) Check(context.Context, blockdev.Check) error {
	c.d.whileOpen()
	return nil
}

func newDesk(w *world, node api.NodeID) *desk {
	d := &desk{world: w, dir: w.TempDir(), whileOpen: func() {}}
	host := &blockdev.Host{StateDir: filepath.Join(d.dir, "mirrors"), RunDir: filepath.Join(d.dir, "run")}
	k := NewKeeper(Config{Node: node, Host: host, Engine: d, Log: slog.New(slog.DiscardHandler), View: d.view, Propose: d.judge})
	k.Machine.Volume = func(name string) Copy { return deskCopy{host.Volume(name), d} }
	k.Machine.Free = func(string) (int64, error) { return 1 << 40, nil }
	d.local = k.newLocalCopy("data")
	files := filepath.Join(d.dir, "image", contentDir)
	w.commit(nil, errors.Join(d.local.SetNote(api.MirrorCopy{ID: "data", Epoch: 5, Whole: true, Primary: node == "a"}), d.local.Reserve(4096),
		os.MkdirAll(files, 0o700), os.WriteFile(filepath.Join(files, "rows"), []byte("rows"), 0o600)))
	if node == "a" {
		w.commit(nil, os.MkdirAll(filepath.Dir(d.content("data")), 0o700))
	}
	return d
}

// view hides the fields of nodes that a manager does not send.
func (d *desk) view() *api.Snapshot {
	var changes []api.Change
	for _, n := range d.snap.Nodes {
		changes = append(changes, api.Change{Node: agents.NodeView(n)})
	}
	return d.snap.With(changes)
}

func (d *desk) judge(_ context.Context, p *volume.Proposal) (*volume.Verdict, error) {
	if d.losesProposals {
		return nil, errors.New("no leader")
	}
	verdict, changes, err := Judge(d.snap, p, d.now)
	d.commit(changes, err)
	verdict.Version = d.snap.Version()
	if d.lead(); d.losesVerdicts {
		return nil, errors.New("the leader has changed")
	}
	return &verdict, nil
}

// step takes a step, and waits for the work that the step has begun.
func (d *desk) step() {
	_, err := d.local.step(d.Context(), &d.loops)
	d.Log("step:", err)
	d.loops.Wait()
}

func (d *desk) end(ending api.MirrorOrder) {
	d.commit(volume.PlanEnding(d.snap, "data", ending))
	d.lead()
}

func (d *desk) hasRows(name string) bool {
	_, err := os.Stat(filepath.Join(d.content(name), "rows"))
	return err == nil
}

func (d *desk) content(name string) string { return filepath.Join(d.dir, "volumes", name, contentDir) }

func (d *desk) VolumePath(_ context.Context, name string) (string, error) {
	if _, err := os.Stat(filepath.Dir(d.content(name))); err != nil {
		return "", api.Errorf(api.CodeNotFound, "no volume %s", name)
	}
	return d.content(name), nil
}

func (d *desk) CreateVolume(ctx context.Context, name, _ string, _ map[string]string) (string, error) {
	if path, err := d.VolumePath(ctx, name); err == nil {
		return path, nil
	}
	return d.content(name), os.MkdirAll(d.content(name), 0o700)
}

func (d *desk) VolumeUsers(context.Context, []string) ([]api.VolumeUser, error) { return nil, nil }

func (d *desk) RemoveVolume(_ context.Context, name string) error {
	if d.refusesRemoval != nil {
		return d.refusesRemoval
	}
	return os.RemoveAll(filepath.Dir(d.content(name)))
}

// A mount puts the unfolded files aside before its commit. So the same epoch may need them unfolded again.
func TestUnmirrorIsRepeatedInOneEpoch(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.set(down, "b")
	d := newDesk(w, "a")
	d.end(api.MirrorUnfold)
	d.losesProposals = true
	d.step()
	w.set(down, "a") // the leader withdraws the order
	w.set(ready, "a")
	d.step()
	d.end(api.MirrorUnfold)
	d.losesProposals = false
	d.step()
	if w.mirror("data") != nil || !d.hasRows("data") {
		t.Errorf("the record is %+v, the copy has %d bytes, and the plain volume has its files: %t", w.mirror("data"), d.local.Size(), d.hasRows("data"))
	}
}

// Backups and `orch volume use` would take an empty directory for the data.
func TestRetiredCopyIsNeverAnEmptyVolume(t *testing.T) {
	w := newWorld(t, "data")
	w.commit(api.Mirrors.Delete(w.snap, "data"), nil)
	d := newDesk(w, "a")
	retired := "data" + volume.RetiredSuffix(d.local.Written())
	d.whileOpen = func() {
		if _, err := os.Stat(d.content(retired)); err == nil {
			t.Error("the volume has an empty directory while its files are copied")
		}
	}
	if d.step(); !d.hasRows(retired) || d.hasRows("data") {
		t.Errorf("%s has the files: %t; the volume's own name has them: %t", retired, d.hasRows(retired), d.hasRows("data"))
	}
}

func TestDeletedMirrorDoesNotComeBack(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.set(down, "b")
	d := newDesk(w, "a")
	d.end(api.MirrorDelete)
	d.losesVerdicts = true
	d.step()
	if d.step(); w.mirror("data") != nil || d.hasRows("data") {
		t.Errorf("the record is %+v, and the volume has its files: %t", w.mirror("data"), d.hasRows("data"))
	}
}

func TestCopyWithADamagedNoteIsDropped(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	d := newDesk(w, "b")
	w.commit(nil, os.WriteFile(filepath.Join(d.local.Host.StateDir, "data", "copy.json"), []byte("damaged"), 0o600))
	d.end(api.MirrorUnfold)
	w.does("data", "a", volume.End)
	d.step()
	if d.step(); w.mirror("data") != nil || !d.local.serves("data") {
		t.Errorf("the record is %+v, and tasks of the plain volume wait on b for a copy of %d bytes", w.mirror("data"), d.local.Size())
	}
}

func TestCopyStaysIfTheEngineRefusesTheRemoval(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.set(down, "b")
	d := newDesk(w, "a")
	d.refusesRemoval = errors.New("the volume is in use")
	d.end(api.MirrorDelete)
	d.step()
	if m := w.mirror("data"); m == nil || m.Ending != "" || d.local.Size() == 0 {
		t.Errorf("the record is %+v, and the copy has %d bytes", m, d.local.Size())
	}
}

// The second copy's machine joins again while the primary is down.
func TestMachineThatJoinsAgainShowsItsCopy(t *testing.T) {
	for _, hasCopy := range []bool{true, false} {
		w := newWorld(t, "data")
		w.set(down, "b", "a")
		w.commit([]api.Change{{Node: w.snap.Nodes["b"], Delete: true}}, nil)
		w.join("b2", "b")
		w.lead()
		w.homeIs("data", "a")
		w.mayNot("data", "b2", volume.Proposal{Kind: volume.Rejoin, Copy: api.MirrorCopy{ID: "data", Epoch: 4, Whole: true}})
		w.mayNot("data", "c", volume.Proposal{Kind: volume.Rejoin, Copy: api.MirrorCopy{ID: "data", Epoch: 5, Whole: true}})
		d := newDesk(w, "b2")
		home := api.NodeID("b2")
		if !hasCopy {
			w.commit(nil, d.local.Remove())
			home = "a"
		}
		d.step()
		w.homeIs("data", home)
	}
}

// The node's first view is from before the leader has recognised its machine, and the new primary may yet fail to mount.
func TestFormerPrimaryKeepsItsCopyWhenItJoinsAgain(t *testing.T) {
	w := newWorld(t, "data")
	w.stopTask()
	w.commit(nil, w.remove("a"))
	w.join("again", "a")
	d := newDesk(w, "again")
	d.step()
	if d.local.Size() == 0 {
		t.Error("the node has deleted one of the two current copies")
	}
}

func TestCheckReadsMarkedRegionsWhileTheSecondCopyCouldTakeOver(t *testing.T) {
	d := newDesk(newWorld(t, "data"), "a")
	if depth := d.local.depthOfCheck(d.mirror("data")); depth != blockdev.CheckMarked {
		t.Errorf("beside a current copy, the check before a mount is %q", depth)
	}
	d.does("data", "a", volume.GoAlone)
	if depth := d.local.depthOfCheck(d.mirror("data")); depth != blockdev.CheckMount {
		t.Errorf("beside a stale copy, the check before a mount is %q", depth)
	}
}

func TestRepairedBlockIsReported(t *testing.T) {
	d := newDesk(newWorld(t, "data"), "a")
	process := blockdev.Status{Findings: blockdev.Findings{RepairedPrimary: d.now}}
	d.commit(nil, d.local.report(t.Context(), d.mirror("data"), process, ""))
	d.tells("the disk of a could not read a block")
}

func TestFillCountsAsBegunWithItsFirstBytes(t *testing.T) {
	process := blockdev.Status{State: blockdev.Filling}
	process.Sent = 1 << 20
	if status := withProgress(volume.MirrorStatus{}, process); status.Filled != 1 {
		t.Errorf("the fill is at %d%%", status.Filled)
	}
}
