package node

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
)

// Parts of an image from an interrupted copy are removed a day later, while the daemon runs.
func TestSweepsImages(t *testing.T) {
	dir := t.TempDir()
	part := filepath.Join(dir, "in", "layer.part")
	if err := os.Mkdir(filepath.Dir(part), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(part, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		engine, err := docker.New(docker.Config{ClusterID: "c", Node: "n", RunDir: dir, ImageDir: dir})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(part, time.Now(), time.Now()); err != nil {
			t.Fatal(err)
		}
		m := &member{parts: newParts(t.Context()), engine: engine, agent: agent.New(agent.Config{})}
		m.run("sweep", m.sweep)
		time.Sleep(12 * time.Hour)
		if _, err := os.Stat(part); err != nil {
			t.Errorf("a copy that may continue: %v", err)
		}
		time.Sleep(24 * time.Hour)
		if _, err := os.Stat(part); !os.IsNotExist(err) {
			t.Errorf("an abandoned copy: %v", err)
		}
		m.parts.stop()
	})
}

// Only a task's record says whose output 0.6.0 has kept. A deploy right after the upgrade may remove that record.
func TestAdoptsLogsAtTheStart(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "old"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var view atomic.Pointer[api.Snapshot]
		engine, err := docker.New(docker.Config{ClusterID: "c", Node: "n", RunDir: t.TempDir(), OutputDir: dir, View: view.Load})
		if err != nil {
			t.Fatal(err)
		}
		m := &member{parts: newParts(t.Context()), engine: engine, agent: agent.New(agent.Config{})}
		m.run("sweep", m.sweep)
		time.Sleep(time.Minute)
		view.Store(&api.Snapshot{Tasks: map[api.TaskID]*api.Task{"old": {Stack: "shop", ServiceName: "shop_web"}}})
		time.Sleep(time.Minute)
		view.Store(&api.Snapshot{})
		if kept := engine.KeptLogs(&api.KeptLogsRequest{Stack: "shop"}); len(kept.Logs) != 1 {
			t.Errorf("kept: %+v", kept)
		}
		m.parts.stop()
	})
}
