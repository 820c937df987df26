package priority

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func needGroups(t *testing.T) {
	t.Helper()
	need.Root(t)
	need.Installed(t, "control groups that it may change", unix.Access(cpuRoot(), unix.W_OK) == nil)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return strings.TrimSpace(string(text))
}

// groupOf returns the directory of a process's group in the CPU controller.
func groupOf(t *testing.T, pid int) string {
	t.Helper()
	for line := range strings.Lines(read(t, fmt.Sprintf("/proc/%d/cgroup", pid))) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); !isV1() || strings.Contains(fields[1]+",", "cpu,") {
			return filepath.Join(cpuRoot(), fields[2])
		}
	}
	t.Fatalf("process %d has no group", pid)
	return ""
}

func awaitRemoved(t *testing.T, group string, meanwhile func()) {
	t.Helper()
	for end := time.Now().Add(time.Minute); unix.Access(group, unix.F_OK) == nil; time.Sleep(10 * time.Millisecond) {
		if meanwhile(); time.Now().After(end) {
			t.Fatalf("%s is left", group)
		}
	}
}

// The settings reach a child that the program starts at once, and the group ends with the program.
func TestLevels(t *testing.T) {
	needGroups(t)
	type settings struct {
		Score, Weight string
		Nice, Disk    int
	}
	for level, want := range map[Level]settings{Background: {"1000", "50", 10, 7}, Urgent: {"1000", "100", 0, 4}, LabDaemon: {"0", "1000", 0, 4}} {
		cmd := exec.Command("sh", "-c", `sh -c 'echo $$; read -r _'; exit 7`)
		in, err := cmd.StdinPipe()
		must(t, err)
		defer in.Close()
		out, err := cmd.StdoutPipe()
		must(t, err)
		wait, err := Start(cmd, level)
		must(t, err)
		var child int
		_, err = fmt.Fscan(out, &child)
		must(t, err)

		group, file := groupOf(t, child), "cpu.weight"
		if isV1() {
			file, want.Weight = "cpu.shares", map[string]string{"50": "512", "100": "1024", "1000": "10240"}[want.Weight]
		}
		nice, err := unix.Getpriority(unix.PRIO_PROCESS, child)
		must(t, err)
		disk, _, _ := unix.Syscall(unix.SYS_IOPRIO_GET, 1, uintptr(child), 0)
		got := settings{read(t, fmt.Sprintf("/proc/%d/oom_score_adj", child)), read(t, group, file), 20 - nice, int(disk & 7)}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if own := groupOf(t, os.Getpid()); group == own || own != cpuRoot() && strings.HasPrefix(group, own+"/") {
			t.Errorf("the program is in %s, and so shares the weight of %s", group, own)
		}
		t.Logf("%s has %s %s", group, file, got.Weight)
		must(t, in.Close())
		if err := wait(); cmd.ProcessState.ExitCode() != 7 {
			t.Errorf("the program ended with %v, want its exit code 7", err)
		}
		awaitRemoved(t, group, func() {})
	}
}

// A killed daemon leaves no program behind. Its group is gone after the next daemon's start at the latest.
func TestKilledDaemon(t *testing.T) {
	needGroups(t)
	if os.Getenv("PRIORITY_TEST_DAEMON") != "" {
		runtime.LockOSThread()
		cmd := exec.Command("sh", "-c", "echo $$; exec sleep 600")
		cmd.Stdout, cmd.SysProcAttr = os.Stdout, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		wait, err := Start(cmd, Background)
		must(t, err)
		must(t, wait())
		return
	}
	daemon := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	daemon.Env = append(os.Environ(), "PRIORITY_TEST_DAEMON=1")
	out, err := daemon.StdoutPipe()
	must(t, err)
	must(t, daemon.Start())
	defer daemon.Wait()
	defer daemon.Process.Kill()
	var program int
	_, err = fmt.Fscan(bufio.NewReader(out), &program)
	must(t, err)
	group := groupOf(t, program)
	Sweep()
	if now := groupOf(t, program); now != group || !strings.Contains(group, groupPrefix) {
		t.Fatalf("the program was in %s, and is in %s after a sweep", group, now)
	}
	must(t, daemon.Process.Kill())
	awaitRemoved(t, group, Sweep) // the kernel removes only an empty group
}

func TestMissingProgram(t *testing.T) {
	if _, err := Start(exec.Command("orch-no-such-program"), Background); err == nil {
		t.Error("a missing program has started")
	}
}
