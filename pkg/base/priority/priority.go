// Package priority starts the daemon's heavy programs, such as restic and rsync, so that they yield to tasks.
//
// A child would inherit the daemon's high CPU weight and its protection from the OOM killer. A nice value
// alone does not help, because it counts only within one control group. So each program gets its own group.
// A lab starts its daemons in the same way, with a higher weight.
package priority

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Level is a program's share of the machine.
type Level struct {
	purpose string // for systemd's list of units
	weight  int    // of the control group; a task has 100
	nice    int
	disk    int           // in the best-effort class, from 0 (first) to 7
	oom     int           // the OOM killer ends programs with a higher value first; a task has 0
	slack   time.Duration // how late a timer may fire; 0: as inherited
}

const volumeWork = "backup or copy of a volume"

var (
	// Background gets half of a task's share while both want more. The idle classes would starve the
	// program, and with it every process that waits for the program's writes in the file system's journal.
	Background = Level{purpose: volumeWork, weight: 50, nice: 10, disk: 7, oom: 1000}
	// Urgent gets the share of one task. It is for programs that paused tasks wait for.
	Urgent = Level{purpose: volumeWork, weight: 100, disk: 4, oom: 1000}
	// LabDaemon has the CPUWeight and the TimerSlackNSec of orch.service.
	LabDaemon = Level{purpose: "daemon of a lab", weight: 1000, disk: 4, slack: 2 * time.Millisecond}
)

// Start starts a command at a level, on the calling thread. The caller calls wait instead of cmd.Wait.
// Start skips the settings that the machine refuses. The command may have at most six ExtraFiles.
//
// The process begins as a shell, which becomes the program once the settings are made. So all of the program's
// threads and children inherit them.
func Start(cmd *exec.Cmd, level Level) (wait func() error, err error) {
	gate, open, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer gate.Close()
	defer open.Close()
	script := fmt.Sprintf(`read -r _ <&%[1]d && exec "$@" %[1]d<&-`, 3+len(cmd.ExtraFiles))
	cmd.Args = slices.Concat([]string{"sh", "-c", script, "sh", cmd.Path}, cmd.Args[1:])
	cmd.Path, cmd.ExtraFiles = "/bin/sh", append(slices.Clip(cmd.ExtraFiles), gate)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	var group string
	onOtherThread(func() { group = level.apply(cmd.Process.Pid) })
	_, _ = open.WriteString("\n") // if the process was killed, wait says so
	return func() error {
		defer onOtherThread(func() { removeGroup(group) })
		return cmd.Wait()
	}, nil
}

// apply makes the settings for a process with one thread. It returns the control group to remove afterwards, if any.
func (l Level) apply(pid int) (group string) {
	const whoProcess, bestEffort = 1, 2 << 13 // see ioprio_set(2)
	_ = write(fmt.Sprintf("/proc/%d/oom_score_adj", pid), l.oom)
	if l.slack > 0 {
		_ = write(fmt.Sprintf("/proc/%d/timerslack_ns", pid), int(l.slack.Nanoseconds()))
	}
	_ = unix.Setpriority(unix.PRIO_PROCESS, pid, l.nice)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, whoProcess, uintptr(pid), uintptr(bestEffort|l.disk))
	if os.Geteuid() != 0 {
		return ""
	}
	if _, err := os.Stat("/run/systemd/system"); err == nil { // see sd_booted(3)
		joinScope(pid, l.weight, l.purpose)
		return ""
	}
	return joinNewGroup(pid, l.weight)
}

// onOtherThread runs fn outside the caller's locked thread, whose mount namespace may hide /sys.
func onOtherThread(fn func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	<-done
}

// write writes a number to an existing file of the kernel.
func write(path string, value int) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprint(f, value)
	return err
}
