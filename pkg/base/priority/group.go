package priority

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// A group's name is groupPrefix and the ID of its first process.
	groupPrefix = "orch-work-"
	// systemdTimeout limits the wait for a scope. After it, the program runs in the daemon's group.
	systemdTimeout = 5 * time.Second
	// exitTimeout limits the wait for a program's children to leave its group.
	exitTimeout = time.Second
)

// joinScope moves a process to a new scope of systemd, next to the containers' scopes. systemd removes the
// scope when it is empty. A group below the daemon's unit would still have the unit's weight against tasks.
//
// systemd-run cannot start the program itself, which may be in a jail. It starts cat, which keeps the scope
// alive until the process has joined.
func joinScope(pid, weight int, purpose string) {
	ctx, cancel := context.WithTimeout(context.Background(), systemdTimeout)
	defer cancel()
	unit := fmt.Sprint(groupPrefix, pid, ".scope")
	holder := exec.CommandContext(ctx, "systemd-run", "--scope", "--quiet", "--collect", "--unit", unit,
		"--description", "orch: "+purpose, "--property", "Delegate=yes",
		"--property", fmt.Sprint("CPUWeight=", weight), "--property", fmt.Sprint("IOWeight=", weight), "cat")
	in, inErr := holder.StdinPipe()
	out, outErr := holder.StdoutPipe()
	if errors.Join(inErr, outErr, holder.Start()) != nil {
		return
	}
	defer func() { _, _ = in.Close(), holder.Wait() }()
	_, _ = in.Write([]byte{0})
	if _, err := out.Read(make([]byte, 1)); err != nil { // cat answers from within the scope
		return
	}
	memberships, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", holder.Process.Pid))
	for line := range strings.Lines(string(memberships)) { // one line with cgroup v2, one for each hierarchy with v1
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); len(fields) == 3 && filepath.Base(fields[2]) == unit {
			_ = write(filepath.Join(hierarchy(fields[1]), fields[2], "cgroup.procs"), pid)
		}
	}
}

// hierarchy returns the mount point for the controllers that a line of /proc/PID/cgroup names.
func hierarchy(controllers string) string {
	if controllers == "" && isV1() {
		controllers = "unified"
	}
	return filepath.Join(cgroupRoot, strings.TrimPrefix(controllers, "name="))
}

func isV1() bool {
	_, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers"))
	return err != nil
}

// cpuRoot returns the top group of the CPU controller.
func cpuRoot() string {
	if isV1() {
		return hierarchy("cpu")
	}
	return cgroupRoot
}

// joinNewGroup moves a process to a new group at the top, next to the group of all containers. It is for
// machines without systemd, and returns the group's directory.
func joinNewGroup(pid, weight int) string {
	dir := filepath.Join(cpuRoot(), fmt.Sprint(groupPrefix, pid))
	_ = os.Mkdir(dir, 0o755)
	var err error
	if isV1() {
		err = write(filepath.Join(dir, "cpu.shares"), weight*1024/100)
	} else {
		err = write(filepath.Join(dir, "cpu.weight"), weight)
		_ = write(filepath.Join(dir, "io.weight"), weight)
	}
	if err == nil {
		_ = write(filepath.Join(dir, "cgroup.procs"), pid)
	}
	return dir
}

// removeGroup removes a group of joinNewGroup. If a process stays in it, the group is left to Sweep.
func removeGroup(dir string) {
	for end := time.Now().Add(exitTimeout); dir != "" && errors.Is(syscall.Rmdir(dir), syscall.EBUSY) && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
}

// Sweep removes the empty groups that a killed daemon has left on a machine without systemd.
func Sweep() {
	dirs, _ := filepath.Glob(filepath.Join(cpuRoot(), groupPrefix+"*")) // the pattern is valid
	for _, dir := range dirs {
		// The process of another daemon's new group is alive, but may not have joined yet.
		pid, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(dir), groupPrefix))
		if _, gone := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); err == nil && gone != nil {
			_ = syscall.Rmdir(dir)
		}
	}
}
