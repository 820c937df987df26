package freezer

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

// The guard is tested with real containers in pkg/docker.

func TestFindGroup(t *testing.T) {
	for memberships, want := range map[string]Group{
		"0::/system.slice/docker-abc.scope\n":            "/sys/fs/cgroup/system.slice/docker-abc.scope/cgroup.freeze",
		"0::/docker/abc/init.scope\n":                    "/sys/fs/cgroup/docker/abc/cgroup.freeze",
		"0::/docker/abc\n6:freezer:/docker/abc\n":        "/sys/fs/cgroup/freezer/docker/abc/freezer.state",
		"7:pids:/docker/abc\n6:freezer:/docker/abc\n":    "/sys/fs/cgroup/freezer/docker/abc/freezer.state",
		"0::/docker/abcd\n":                              "",
		"7:pids:/docker/abc\n6:freezer:/\n0::/a.slice\n": "",
	} {
		if got := findGroup(memberships, "abc"); got != want {
			t.Errorf("group of %q: got %q, want %q", memberships, got, want)
		}
	}
}

// The test uses each version of control groups that this machine has.
func TestPause(t *testing.T) {
	tested := false
	for root, file := range map[string]string{"": "cgroup.freeze", "unified": "cgroup.freeze", "freezer": "freezer.state"} {
		if _, err := os.Stat(filepath.Join(cgroupRoot, root, "cgroup.procs")); err == nil {
			tested = true
			t.Run(file, func(t *testing.T) {
				testPause(t, Group(filepath.Join(cgroupRoot, root, "freezer-test-"+rand.Text(), file)))
			})
		}
	}
	if !tested {
		t.Fatal("this machine has no freezer")
	}
}

func testPause(t *testing.T, g Group) {
	need.Root(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	r, dir := Record(filepath.Join(t.TempDir(), "pauses")), filepath.Dir(string(g))
	if err := r.Begin(t.Context(), g); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("pause of a missing group: %v", err)
	}
	must(os.Mkdir(dir, 0o755))
	defer os.Remove(dir)
	cmd := exec.Command("sleep", "1000")
	must(cmd.Start())
	defer func() { _, _, _ = cmd.Process.Kill(), g.thaw(), cmd.Wait() }()
	must(os.WriteFile(filepath.Join(dir, "cgroup.procs"), fmt.Append(nil, cmd.Process.Pid), 0))

	for range keptPauses + 1 {
		must(r.Begin(t.Context(), g))
		if frozen, err := g.frozen(); !frozen || !r.Holds() {
			t.Fatalf("not frozen in a pause: %v", err)
		}
		must(r.End())
		if frozen, err := g.frozen(); frozen || err != nil || r.Holds() {
			t.Fatalf("frozen after a pause: %v", err)
		}
	}
	if pauses, err := r.Pauses(); len(pauses) != keptPauses || pauses.Lasting() {
		t.Errorf("recorded pauses: %v, %v", pauses, err)
	}
	must(g.freeze(t.Context()))
	must(r.End())
	if frozen, _ := g.frozen(); !frozen {
		t.Error("End has ended somebody else's pause")
	}
}
