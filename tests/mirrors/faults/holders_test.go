package faults

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// shell is a process that is no task. It lives until the test ends.
type shell struct {
	pid int
	in  io.Writer
	out *bufio.Scanner
}

// startShell runs a command whose last argument is a script for sh. It returns when the script has printed a line.
func (w *world) startShell(dir string, args ...string) *shell {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL=C")
	in, err := cmd.StdinPipe()
	w.must(err)
	out, err := cmd.StdoutPipe()
	w.must(err)
	w.must(cmd.Start())
	w.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	s := &shell{pid: cmd.Process.Pid, in: in, out: bufio.NewScanner(out)}
	s.line()
	return s
}

func (s *shell) line() string {
	s.out.Scan()
	return s.out.Text()
}

// why returns what `orch why` says about a node.
func (w *world) why(m *machine) string {
	why := &api.Why{ID: string(m.id)}
	mirrors.New(nil).Explain(w.leader.snap.Load(), time.Now(), why)
	return strings.Join(why.Reasons, "\n")
}

// switchWhileHeld drains the primary, and calls meanwhile when the unmount has begun. It compares the copies before the
// second one takes over, because the next join would hide a difference. It returns how long the unmount has taken.
func (w *world) switchWhileHeld(meanwhile func()) time.Duration {
	old, _ := w.sides()
	w.leader.editNode(old.id, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	w.await("the unmount", func() bool { status, _ := old.volume().Status(); return status.Stopping })
	began := time.Now()
	w.leader.absent.Store(true)
	meanwhile()
	w.await("the end of the process", func() bool { _, err := old.volume().Status(); return errors.Is(err, blockdev.ErrNoProcess) })
	took := time.Since(began)
	if m := w.leader.record(); !m.Current || !w.compareImages(m, func() bool { return false }) {
		w.t.Fatalf("the copies are not both current and readable: %s", describe(m))
	}
	w.leader.absent.Store(false)
	w.await("the switch", func() bool { return w.leader.record().Primary.Node != old.id })
	w.leader.editNode(old.id, func(n *api.Node) { n.Availability = api.AvailabilityActive })
	w.awaitHealth()
	return took
}

// writeOnRequest writes to descriptor 3 for each line of its input, and prints the result.
const writeOnRequest = `while read -r line; do echo "$(echo late | cat 2>&1 >&3)"; done`

// mustFail checks that a shell in writeOnRequest lives, and gets an I/O error.
func (s *shell) mustFail(t *testing.T) {
	t.Helper()
	fmt.Fprintln(s.in)
	if got := s.line(); !strings.Contains(got, "Input/output error") {
		t.Errorf("a write of the holder gives %q, want an I/O error", got)
	}
}

// writingHolder writes and flushes numbered files until that fails, and prints their count.
const writingHolder = `
exec 3>>open
echo started
i=0
while echo $i | dd of=held$i conv=fsync status=none 2>/dev/null; do i=$((i + 1)); sleep 0.02; done
echo $i
` + writeOnRequest

func TestHolderThatWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{apps: uploads(), selfFlush: true, twoMachines: true})
	first, second := w.sides()
	holder := w.startShell(first.file(""), "sh", "-c", writingHolder)
	took := w.switchWhileHeld(func() {})
	t.Logf("the unmount has taken %v", took)
	if took < 4*time.Second || took > 30*time.Second {
		t.Error("want 5 s, and what a busy machine adds")
	}
	if why, want := w.why(second), fmt.Sprintf(`"sh" (process %d)`, holder.pid); !strings.Contains(why, want) {
		t.Errorf("`orch why` does not name %s:\n%s", want, why)
	}
	flushed, err := strconv.Atoi(holder.line())
	if err != nil || flushed == 0 {
		t.Fatalf("the holder has flushed %d files: %v", flushed, err)
	}
	check := func(primary *machine) {
		t.Helper()
		holder.mustFail(t)
		for i := range flushed {
			if got, err := os.ReadFile(primary.file(fmt.Sprint("held", i))); string(got) != fmt.Sprintln(i) {
				t.Fatalf("flushed file %d of %d has %q: %v", i, flushed, got, err)
			}
		}
		if got, err := os.ReadFile(primary.file("open")); len(got) > 0 || err != nil {
			t.Errorf("a late write has reached the volume: %q, %v", got, err)
		}
		w.checkRows()
	}
	check(second)

	w.rejoin(w.switchOver)
	check(first)
	if why := w.why(first); !strings.Contains(why, "switched from b to a") || strings.Contains(why, "held") {
		t.Errorf("after the switch back, `orch why` says:\n%s", why)
	}
}

// The flush takes longer than any limit of an unmount: that for a holder, and that for a shutdown.
func TestHolderOnSlowDisk(t *testing.T) {
	t.Parallel()
	const slowFor, eachWrite, blocks = 70 * time.Second, 400 * time.Millisecond, 256
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	first, second := w.sides()
	want := first.writeNoise("data", 2*blocks*blockSize)
	idle := w.startShell(first.file(""), "sh", "-c", "exec 3>>open; echo;"+writeOnRequest)
	f, err := os.OpenFile(first.file("data"), os.O_WRONLY, 0)
	w.must(err)
	defer f.Close()
	first.disk.change(func() {
		first.disk.fails = func(command uint16) bool {
			if command == nbdWrite {
				time.Sleep(eachWrite)
			}
			return false
		}
	})
	for at := 0; at < len(want); at += 2 * blockSize { // with gaps, each block is a request
		rand.Read(want[at:][:blockSize])
		_, err := f.WriteAt(want[at:][:blockSize], int64(at))
		w.must(err)
	}
	w.must(f.Close())
	w.switchWhileHeld(func() {
		time.Sleep(slowFor)
		if _, err := first.volume().Status(); err != nil {
			t.Errorf("the flush was given up: %v", err)
		}
		first.disk.change(func() { first.disk.fails = nil })
	})
	if got, err := os.ReadFile(second.file("data")); !bytes.Equal(got, want) {
		t.Errorf("the second copy lacks writes from before the switch: %v", err)
	}
	idle.mustFail(t) // no write of its own has shown the file system that its device is gone
}

// The flush has no time limit, so users must learn of a disk that hangs.
func TestDiskHangsInUnmount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	_, second := w.sides()
	want := bytes.Repeat([]byte{'x'}, blockSize)
	w.whileOff(second, func(primary *machine) {
		primary.writeNoise("data", blockSize)
		f, err := os.OpenFile(primary.file("data"), os.O_WRONLY, 0)
		w.must(err)
		hangs := make(chan struct{})
		defer close(hangs)
		primary.disk.change(func() { primary.disk.fails = func(uint16) bool { <-hangs; return false } })
		_, err = f.Write(want) // a whole block needs no read
		w.must(errors.Join(err, f.Close()))
		w.remount()
		w.awaitProblem("finishes no request")
	})
	primary, _ := w.sides()
	if got, err := os.ReadFile(primary.file("data")); !bytes.Equal(got, want) {
		t.Errorf("the write from before the unmount is lost: %v", err)
	}
}

// A new mount namespace has a copy of each mount, and a private copy misses the unmount. The test is not parallel,
// because the namespace would also keep the other tests' mounts.
func TestMountInOtherNamespace(t *testing.T) {
	w := newWorld(t, options{selfFlush: true, twoMachines: true})
	first, second := w.sides()
	other := w.startShell("/", "unshare", "--mount", "--propagation", "private", "sh", "-c", "echo; read -r line")
	hasCopy := func() bool {
		mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", other.pid))
		w.must(err)
		return strings.Contains(string(mounts), first.engine.dir)
	}
	if !hasCopy() {
		t.Fatal("the namespace has no copy of the mount")
	}
	began := time.Now()
	w.switchOver()
	took := time.Since(began)
	t.Logf("the switch has taken %v", took)
	if why := w.why(second); took > 30*time.Second || hasCopy() || strings.Contains(why, "held") {
		t.Errorf("the switch has waited for the copy:\n%s", why)
	}
	w.awaitHealth()
}
