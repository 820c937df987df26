package fence

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// patience is how long an event may take on a busy machine.
const patience = time.Minute

// guards runs and counts the guards that a fence starts.
type guards struct {
	t   *testing.T
	dir string

	mu      sync.Mutex
	started int
	ended   map[api.TaskID]bool // by the engine
	stop    context.CancelFunc
}

// start starts a guard in this process.
func (g *guards) start(lock *os.File) error {
	fd, err := syscall.Dup(int(lock.Fd()))
	if err != nil {
		return err
	}
	held := os.NewFile(uintptr(fd), "lock")
	ctx, cancel := context.WithCancel(context.Background())
	g.mu.Lock()
	defer g.mu.Unlock()
	g.started++
	done := make(chan struct{})
	g.stop = func() { cancel(); <-done }
	go func() {
		defer close(done)
		if err := RunGuard(ctx, g.dir, g.end, slog.New(slog.DiscardHandler)); err != nil {
			g.t.Errorf("guard: %v", err)
		}
		_ = held.Close()
	}()
	g.t.Cleanup(g.stop)
	return nil
}

func (g *guards) end(_ context.Context, id api.TaskID) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended[id] = true
	return nil
}

func newFence(t *testing.T) (*Fence, *guards) {
	t.Helper()
	g := &guards{t: t, dir: filepath.Join(t.TempDir(), "fence"), ended: map[api.TaskID]bool{}}
	f, err := New(g.dir, g.start)
	if err != nil {
		t.Fatal(err)
	}
	return f, g
}

// groupDir creates a control group, of version 1 or 2.
func groupDir(t *testing.T, name string) string {
	t.Helper()
	need.Root(t)
	for _, root := range []string{cgroupRoot, cgroupRoot + "/pids", cgroupRoot + "/freezer"} {
		if _, err := os.Stat(filepath.Join(root, "cgroup.procs")); err != nil {
			continue
		}
		dir := filepath.Join(root, name)
		if err := os.Mkdir(dir, 0o755); err == nil {
			return dir
		}
	}
	t.Fatal("cannot create a control group")
	return ""
}

// container starts a process with a child in a control group whose name has the ID, as an engine does.
func container(t *testing.T, id string) (ended <-chan struct{}) {
	t.Helper()
	group := groupDir(t, "fence-"+id+".scope")
	cmd := exec.Command("sh", "-c", "read go; sleep 1000 & sleep 1000")
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
	t.Cleanup(func() {
		deadline := time.Now().Add(patience)
		for { // until the group is empty
			_, killErr := killContainer(id)
			err := os.Remove(group)
			if err == nil {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("remove control group: %v", errors.Join(err, killErr))
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	if err := os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(fmt.Sprint(cmd.Process.Pid)), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprintln(stdin, "go"); err != nil {
		t.Fatal(err)
	}
	return done
}

// newID returns the ID of a container that does not exist.
func newID() string {
	id := make([]byte, 32)
	_, _ = rand.Read(id) // never fails
	return hex.EncodeToString(id)
}

func awaitClosed(t *testing.T, what string, ch <-chan struct{}) {
	t.Helper()
	select {
	case <-ch:
	case <-time.After(patience):
		t.Fatalf("timed out after %v: %s", patience, what)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// With cgroup v1, SIGKILL alone does not end a paused process.
func TestKillsPausedTask(t *testing.T) {
	need.Root(t)
	id := newID()
	group := filepath.Join(cgroupRoot, "freezer", "fence-"+id+".scope")
	if err := os.Mkdir(group, 0o755); errors.Is(err, os.ErrNotExist) {
		t.Skip("this machine has cgroup v2")
	}
	state, cmd, ended := filepath.Join(group, "freezer.state"), exec.Command("sleep", "1000"), make(chan struct{})
	if err := cmd.Start(); err != nil {
		t.Fatal(errors.Join(err, os.Remove(group)))
	}
	go func() { _ = cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), os.WriteFile(state, []byte("THAWED"), 0)
		<-ended
		os.Remove(group)
	})
	if err := os.WriteFile(filepath.Join(group, "cgroup.procs"), fmt.Append(nil, cmd.Process.Pid), 0); err != nil {
		t.Fatal(err)
	}
	for text := []byte(nil); string(text) != "FROZEN\n"; text, _ = os.ReadFile(state) {
		if err := os.WriteFile(state, []byte("FROZEN"), 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := killContainer(id); err != nil {
		t.Fatal(err)
	}
	awaitClosed(t, "the end of a paused task", ended)
}

// A task is killed with all its processes when the lease ends, and not before. The engine is told to
// end it, too.
func TestGuardKillsWhenTheLeaseEnds(t *testing.T) {
	need.Quiet(t)
	const lease = 3 * time.Second
	f, g := newFence(t)
	id := newID()
	fenced, other := container(t, id), container(t, newID())
	until := f.Now() + lease
	if err := errors.Join(f.Renew(until), f.Guard("task", "")); err != nil {
		t.Fatal(err)
	}
	if err := f.Guard("task", id); err != nil {
		t.Fatal(err)
	}
	for f.Now() < until-2*lease/3 {
		if isClosed(fenced) && f.Now() < until {
			t.Fatal("killed while the lease is valid")
		}
		time.Sleep(10 * time.Millisecond)
	}
	later := until + time.Second
	if err := f.Renew(later); err != nil {
		t.Fatal(err)
	}
	if f.Now() >= until {
		t.Fatal("the lease ended before it was renewed")
	}
	for f.Now() < later-100*time.Millisecond {
		if isClosed(fenced) && f.Now() < later {
			t.Fatal("killed though the lease was renewed")
		}
		time.Sleep(10 * time.Millisecond)
	}
	awaitClosed(t, "the end of a task without a lease", fenced)
	if f.Now() < later {
		t.Error("killed too early")
	}
	t.Logf("killed %v after the end of the lease", f.Now()-later)
	if isClosed(other) {
		t.Error("another container was killed, too")
	}
	deadline := time.Now().Add(patience)
	for ended := false; !ended; {
		g.mu.Lock()
		ended = g.ended["task"]
		g.mu.Unlock()
		if time.Now().After(deadline) {
			t.Fatal("the engine was never called")
		}
		time.Sleep(10 * time.Millisecond)
	}
	if g.started != 1 {
		t.Errorf("%d guards were started", g.started)
	}
}

// The next renewal replaces a dead guard. A restarted daemon has the lease and the tasks of the last.
func TestFenceOutlivesItsProcesses(t *testing.T) {
	f, g := newFence(t)
	id := newID()
	if err := errors.Join(f.Renew(f.Now()+time.Hour), f.Guard("task", id)); err != nil {
		t.Fatal(err)
	}
	g.stop()
	if err := f.Renew(f.Now() + time.Hour); err != nil {
		t.Fatal(err)
	}
	if g.started != 2 {
		t.Errorf("%d guards were started, want a second one for the dead guard", g.started)
	}
	again, err := New(g.dir, g.start)
	if err != nil {
		t.Fatal(err)
	}
	if left := again.Left(); left < 59*time.Minute {
		t.Errorf("the lease is valid for %v after a restart", left)
	}
	if diff := cmp.Diff(map[api.TaskID]string{"task": id}, again.tasks); diff != "" {
		t.Errorf("tasks after a restart (-want +got):\n%s", diff)
	}
	if err := errors.Join(again.Renew(again.Now()), again.Release("task"), again.Release("task")); err != nil {
		t.Fatal(err)
	}
	if left := again.Left(); left < 59*time.Minute {
		t.Errorf("the lease was shortened to %v", left)
	}
	if tasks, err := readTasks(g.dir); err != nil || len(tasks) > 0 {
		t.Errorf("tasks after the release: %v, %v", tasks, err)
	}
}

// Only a whole ID selects processes, and only those in the container's own control group.
func TestOnlyTheContainerIsSelected(t *testing.T) {
	id := strings.Repeat("0123456789abcdef", 4)
	for path, want := range map[string]string{
		"/docker/" + id:                               "/docker/" + id,
		"/docker/" + id + "/inner/group":              "/docker/" + id,
		"/system.slice/docker-" + id + ".scope":       "/system.slice/docker-" + id + ".scope",
		"/":                                           "",
		"/docker":                                     "",
		"/docker/x" + id:                              "",
		"/docker/" + id + "0":                         "",
		"/docker/" + id[:63]:                          "",
		"/docker/" + strings.ToUpper(id):              "",
		"/system.slice/docker-" + id + "0.scope":      "",
		"/process/" + id[:32] + "/docker/" + id[1:]:   "",
		"/system.slice/docker-" + id[:63] + ".scope":  "",
		"/system.slice/docker-" + id + ".scope.d/sub": "",
	} {
		if got := groupIn(path, id); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
	f, _ := newFence(t)
	for _, part := range []string{"c1", "a", id[:63], id + "0", strings.ToUpper(id), "."} {
		if killed, err := killContainer(part); killed != 0 || err == nil {
			t.Errorf("%q: %d processes were killed, %v", part, killed, err)
		}
		if err := f.Guard("task", part); err == nil {
			t.Errorf("%q is accepted as a container's ID", part)
		}
	}
	if killed, err := killContainer(""); killed != 0 || err == nil {
		t.Errorf("no ID: %d processes were killed, %v", killed, err)
	}
}

func TestLeaseOfAnEarlierBootHasEnded(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, leaseFile), []byte("9000000000000000000 another-boot"), 0o600); err != nil {
		t.Fatal(err)
	}
	if until, err := readLease(dir); until != 0 || err != nil {
		t.Errorf("until %v, %v", until, err)
	}
	if err := os.WriteFile(filepath.Join(dir, leaseFile), []byte("soon"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readLease(dir); err == nil {
		t.Error("no error for an invalid lease")
	}
}
