package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/localfiles"
)

// Files and directories get the names that docker cp gives them, in both directions.
func TestCopyNames(t *testing.T) {
	e, task := newEngine(t), newTask("serve")
	startTask(t, e, task)
	local := t.TempDir()
	if err := os.MkdirAll(filepath.Join(local, "dir/sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(local, "dir/sub/file"), []byte("text"), 0o640); err != nil {
		t.Fatal(err)
	}
	put := func(from, to string) error {
		info, err := e.Stat(t.Context(), task.ID, to)
		if err != nil {
			return err
		}
		dir, content, err := localfiles.Pack(filepath.Join(local, "dir")+from, false, info)
		if err != nil {
			return err
		}
		defer content.Close()
		return e.WriteFiles(t.Context(), task.ID, dir, false, content)
	}
	get := func(from, to string) error {
		info, content, err := e.ReadFiles(t.Context(), task.ID, from)
		if err != nil {
			return err
		}
		defer content.Close()
		_, err = localfiles.Unpack(content, info, from, filepath.Join(local, to), false)
		return err
	}
	for _, c := range []struct{ from, to, makes string }{
		{"", "/new", "/new/sub/file"}, {"", "/new", "/new/dir/sub/file"}, {"/.", "/anonymous", "/anonymous/sub/file"},
		{"/sub/file", "/anonymous", "/anonymous/file"}, {"/sub/file", "/named", "/named"},
	} {
		if err := put(c.from, c.to); err != nil {
			t.Errorf("copy dir%s to %s: %v", c.from, c.to, err)
		}
		if info, err := e.Stat(t.Context(), task.ID, c.makes); err != nil || !info.Exists || info.Dir {
			t.Errorf("copy dir%s to %s: %s is %+v, %v", c.from, c.to, c.makes, info, err)
		}
	}
	for _, c := range []struct{ from, to, makes string }{
		{"/new", "got", "got/sub/file"}, {"/new", "got", "got/new/sub/file"}, {"/new/.", "dir", "dir/dir/sub/file"}, {"/named", "dir", "dir/named"}, {"/named", "here", "here"},
	} {
		if err := get(c.from, c.to); err != nil {
			t.Errorf("copy %s to %s: %v", c.from, c.to, err)
		}
		if text, err := os.ReadFile(filepath.Join(local, c.makes)); err != nil || string(text) != "text" {
			t.Errorf("copy %s to %s: %s is %q, %v", c.from, c.to, c.makes, text, err)
		}
	}
	if err := put("/sub/file", "/missing/"); err == nil {
		t.Error("a file became a directory")
	}
	if _, _, err := e.ReadFiles(t.Context(), task.ID, "/missing"); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("a missing file: %v", err)
	}
}

// The engine does not see the files of a tmpfs, and would copy the directory below it without an error.
func TestCopyRefusesTmpfs(t *testing.T) {
	e, task := newEngine(t), newTask("serve")
	task.Spec.Mounts = []api.Mount{{Type: api.MountTmpfs, Target: "/scratch"}}
	startTask(t, e, task)
	for _, name := range []string{"/scratch", "scratch/sub/", "/dev/shm"} {
		_, _, read := e.ReadFiles(t.Context(), task.ID, name)
		for _, err := range []error{read, e.WriteFiles(t.Context(), task.ID, name, false, strings.NewReader(""))} {
			if err == nil || !strings.Contains(err.Error(), "is a tmpfs") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
