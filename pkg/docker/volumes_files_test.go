package docker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A task's state says which of its volumes have files, also when they come later and without an event.
func TestFilesOfVolumes(t *testing.T) {
	e := newEngine(t)
	task := newTask("serve")
	task.Spec.Env = []string{"PGDATA=/named/pg"}
	named, bound := "named-"+string(task.ID), "bound-"+string(task.ID)
	task.Spec.Mounts = []api.Mount{
		{Type: api.MountVolume, Source: named, Target: "/named"},
		{Type: api.MountVolume, Source: bound, Target: "/bound", DriverOptions: map[string]string{"type": "none", "o": "bind", "device": t.TempDir()}},
		{Type: api.MountBind, Source: t.TempDir(), Target: "/path"},
	}
	removeVolume(t, e, named)
	removeVolume(t, e, bound)
	startTask(t, e, task)
	want := api.VolumeFiles{Empty: "/anonymous, /named", PGData: "/named/pg"}
	hasFiles := func(s api.ContainerState) bool { return s.Files == want }
	waitState(t, e, task.ID, "empty volumes", hasFiles)

	e.files.takeNews(e.files.watch(task.ID, nil)) // of the first look

	dir, err := e.VolumePath(t.Context(), named)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "row"), []byte("tea"), 0o600); err != nil {
		t.Fatal(err)
	}
	want = api.VolumeFiles{Filled: "/named", Empty: "/anonymous", PGData: "/named/pg"}
	waitState(t, e, task.ID, "the new file", hasFiles) // another reader must not take the news from the watcher
	var heard notes
	go func() { _ = e.Watch(t.Context(), heard.add) }() // it ends with the test
	heard.wait(t, task.ID, 1)

	if err := e.RemoveTask(t.Context(), task.ID); err != nil {
		t.Fatal(err)
	}
	e.files.mu.Lock()
	defer e.files.mu.Unlock()
	if len(e.files.tasks) > 0 {
		t.Error("the volumes of a removed task are still watched")
	}
}
