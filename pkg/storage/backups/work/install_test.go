package work

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// installable has a volume with content, an empty one, a missing one, and one whose next content is empty.
func installable(t *testing.T) (*Worker, *plainEngine, *api.InstallRequest) {
	w, e := plainWorker(t, "n1")
	e.fill(t, "full", "file", "previous full")
	e.fill(t, "empty")
	e.fill(t, "emptied", "file", "previous emptied")
	req := &api.InstallRequest{}
	for _, name := range []string{"full", "empty", "missing"} {
		e.fill(t, "staged-"+name, "file", "next "+name)
	}
	e.fill(t, "staged-emptied")
	for _, name := range []string{"full", "empty", "emptied", "missing"} {
		req.Volumes = append(req.Volumes, api.Install{Volume: name, Staged: "staged-" + name, Kept: "kept-" + name})
	}
	return w, e, req
}

// contents returns the content of "file" by volume. Every volume must have its directory.
func (e *plainEngine) contents(t *testing.T) map[string]string {
	t.Helper()
	volumes, err := os.ReadDir(e.root + "/volumes")
	succeed(t, err)
	contents := map[string]string{}
	for _, v := range volumes {
		_, err := os.Stat(e.dir(v.Name()))
		succeed(t, err)
		data, _ := os.ReadFile(e.dir(v.Name()) + "/file")
		contents[v.Name()] = string(data)
	}
	return contents
}

func wantInstalled(t *testing.T, w *Worker, e *plainEngine, req *api.InstallRequest) {
	t.Helper()
	kept, err := w.installVolumes(t.Context(), req)
	succeed(t, err)
	want := map[string]string{
		"full": "next full", "empty": "next empty", "missing": "next missing", "emptied": "",
		"kept-full": "previous full", "kept-emptied": "previous emptied",
	}
	if diff := cmp.Diff(want, e.contents(t)) + cmp.Diff([]string{"kept-full", "kept-emptied"}, kept.Names); diff != "" {
		t.Errorf("volumes and answer (-want +got):\n%s", diff)
	}
}

func TestInstallContinuesAfterAStopAtEveryStep(t *testing.T) {
	for done, total := 0, 1; done <= total; done++ {
		t.Run(fmt.Sprint(done), func(t *testing.T) {
			w, e, req := installable(t)
			installations, err := w.checkInstall(t.Context(), req)
			succeed(t, err)
			steps := w.installSteps(t.Context(), installations)
			total = len(steps)
			for _, step := range steps[:done] {
				succeed(t, step())
			}
			now := e.contents(t)
			if now["full"] != "previous full" && (now["full"] != "next full" || now["kept-full"] != "previous full") {
				t.Errorf("the previous content is not safe: %v", now)
			}
			wantInstalled(t, New(w.Config), e, req)
			e.setUsers(api.VolumeUser{Volume: "full", Container: "started meanwhile"})
			wantInstalled(t, New(w.Config), e, req)
		})
	}
}

// A node that loses its state directory keeps the engine's volume on which a mirror was mounted.
func TestInstallReplacesAVolumeWithoutADirectory(t *testing.T) {
	w, e, req := installable(t)
	succeed(t, os.Remove(e.dir("empty")))
	wantInstalled(t, w, e, req)
}

func TestInstallRequestsAtTheSameTime(t *testing.T) {
	w, e, req := installable(t)
	var calls sync.WaitGroup
	for range 3 {
		calls.Go(func() {
			if _, err := w.installVolumes(t.Context(), req); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	wantInstalled(t, w, e, req)
}

func TestInstallRefusalsChangeNothing(t *testing.T) {
	tests := []struct {
		text    string
		code    api.Code
		prepare func(*plainEngine, *api.Install)
	}{
		{"container web on node n1 uses volume emptied", api.CodeConflict, func(e *plainEngine, v *api.Install) {
			e.setUsers(api.VolumeUser{Volume: v.Volume, Container: "web"})
		}},
		{"container loader", api.CodeConflict, func(e *plainEngine, v *api.Install) {
			e.setUsers(api.VolumeUser{Volume: v.Staged, Container: "loader"})
		}},
		{"does not exist", api.CodeNotFound, func(e *plainEngine, v *api.Install) { e.RemoveVolume(context.Background(), v.Staged) }},
		{"exists already", api.CodeConflict, func(e *plainEngine, v *api.Install) { e.fill(t, v.Kept, "file", "precious") }},
		{"used twice", api.CodeInvalid, func(_ *plainEngine, v *api.Install) { v.Staged = "full" }},
		{"symbolic link", api.CodeInvalid, func(e *plainEngine, v *api.Install) {
			dir := e.dir(v.Volume)
			succeed(t, os.Rename(dir, dir+".real"), os.Symlink(dir+".real", dir))
		}},
	}
	for _, test := range tests {
		w, e, req := installable(t)
		test.prepare(e, &req.Volumes[2])
		state := func() string {
			paths, _ := filepath.Glob(e.root + "/volumes/*/*")
			return fmt.Sprint(paths, e.contents(t))
		}
		before := state()
		_, err := w.installVolumes(t.Context(), req)
		wantRefusal(t, err, test.code, test.text)
		if after := state(); after != before {
			t.Errorf("%s: before %s\nafter %s", test.text, before, after)
		}
	}
}

// The copy of a former mirror is listed as a volume while its files are still on their way there.
func TestInstallOfUnfinishedContent(t *testing.T) {
	w, e, req := installable(t)
	dir := e.dir(req.Volumes[2].Staged)
	succeed(t, os.Rename(dir, dir+".unfinished"))
	_, err := w.installVolumes(t.Context(), req)
	wantRefusal(t, err, api.CodeConflict, "has no content yet")
}

// A refusal would let the tasks start with one new and one old volume.
func TestNoRefusalAfterAnExchange(t *testing.T) {
	w, e, req := installable(t)
	_, err := w.installVolumes(t.Context(), &api.InstallRequest{Volumes: req.Volumes[:1]})
	succeed(t, err)
	e.setUsers(api.VolumeUser{Volume: "emptied", Container: "viewer"})
	_, err = w.installVolumes(t.Context(), req)
	wantRefusal(t, err, api.CodeInternal, "container viewer")
}

func TestInstallDoesNotTakeAnotherInstallForItsOwn(t *testing.T) {
	w, e, req := installable(t)
	wantInstalled(t, w, e, req)
	back := &api.InstallRequest{Volumes: []api.Install{{Volume: "full", Staged: "lost", Kept: "kept-again"}}}
	_, err := w.installVolumes(t.Context(), back)
	wantRefusal(t, err, api.CodeNotFound, "volume lost")

	back.Volumes[0].Staged = "kept-full"
	_, err = w.installVolumes(t.Context(), back)
	succeed(t, err)
	if got := e.contents(t); got["full"] != "previous full" || got["kept-again"] != "next full" {
		t.Errorf("after the way back: %v", got)
	}
	e.fill(t, "kept-full", "file", "precious")
	_, err = w.installVolumes(t.Context(), back)
	wantRefusal(t, err, api.CodeConflict, "filled again")
}

func TestDeleteVolumesRemovesAllThatItCan(t *testing.T) {
	w, e := plainWorker(t, "n1")
	for _, name := range []string{"used", "free", "other"} {
		e.fill(t, name)
	}
	e.setUsers(api.VolumeUser{Volume: "used"})
	_, err := w.deleteVolumes(t.Context(), &api.VolumeNames{Names: []string{"missing", "used", "free"}})
	wantRefusal(t, err, api.CodeConflict, "used")
	if diff := cmp.Diff(map[string]string{"used": "", "other": ""}, e.contents(t)); diff != "" {
		t.Error(diff)
	}
}

// The engine would delete the files of both copies, and only then fail on the mount point.
func TestMountedMirrorIsNotDeleted(t *testing.T) {
	w, e := plainWorker(t, "n1")
	e.fill(t, "mounted", "file", "rows")
	e.fill(t, "plain", "file", "rows")
	w.MirrorIsMounted = func(name string) bool { return name == "mounted" }
	_, err := w.deleteVolumes(t.Context(), &api.VolumeNames{Names: []string{"mounted", "plain"}})
	if diff := cmp.Diff(map[string]string{"mounted": "rows"}, e.contents(t)); diff != "" || api.CodeOf(err) != api.CodeConflict {
		t.Errorf("%v; volumes (-want +got):\n%s", err, diff)
	}
}
