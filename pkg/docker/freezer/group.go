// Package freezer pauses containers for a short time, with the kernel's freezer of control groups.
//
// `docker pause` uses the same freezer, but does not suit a backup. It marks a container unhealthy, ends the
// container's start period, and hides the next real failure from the engine's events. Its end also needs an
// engine that answers. The engine does not know of this package's pauses.
//
// Each container has a Record of its pauses. So another process can end a pause, and failed health checks
// can be traced to a pause.
package freezer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const cgroupRoot = "/sys/fs/cgroup"

// Group is the file that freezes a control group: freezer.state with cgroup v1, or cgroup.freeze with v2.
type Group string

// GroupOf returns the group of a container, given one of its processes. The error is fs.ErrNotExist if the
// process has ended.
func GroupOf(pid int, container string) (Group, error) {
	memberships, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if isGone(err) {
		return "", fs.ErrNotExist
	}
	if err != nil {
		return "", err
	}
	group := findGroup(string(memberships), container)
	if group == "" {
		if _, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid)); isGone(err) { // it has left its groups to exit
			return "", fs.ErrNotExist
		}
		return "", fmt.Errorf("process %d is in no control group of its container", pid)
	}
	if _, err := os.Stat(filepath.Dir(filepath.Dir(string(group)))); err != nil {
		return "", fmt.Errorf("cannot see the container's control group: %v", err)
	}
	return group, nil
}

// findGroup reads the format of /proc/PID/cgroup. The container's group is named ID, or with systemd
// docker-ID.scope. The process may be in a group below it.
func findGroup(memberships, container string) (found Group) {
	for line := range strings.Lines(memberships) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		path := strings.Split(fields[2], "/")
		own := slices.IndexFunc(path, func(name string) bool { return name == container || strings.HasSuffix(name, "-"+container+".scope") })
		switch dir := strings.Join(path[:own+1], "/"); {
		case own < 0:
		case slices.Contains(strings.Split(fields[1], ","), "freezer"):
			return Group(filepath.Join(cgroupRoot, "freezer", dir, "freezer.state"))
		case fields[1] == "":
			found = Group(filepath.Join(cgroupRoot, dir, "cgroup.freeze"))
		}
	}
	return found
}

// isGone reports whether an error means that a process or a group exists no longer.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) || errors.Is(err, syscall.ESRCH)
}

func (g Group) isV1() bool { return filepath.Base(string(g)) == "freezer.state" }

func (g Group) write(v1, v2 string) error {
	f, err := os.OpenFile(string(g), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if g.isV1() {
		_, err = f.WriteString(v1)
	} else {
		_, err = f.WriteString(v2)
	}
	return err
}

// frozen reports whether all processes have stopped.
func (g Group) frozen() (bool, error) {
	if g.isV1() {
		state, err := os.ReadFile(string(g))
		return string(state) == "FROZEN\n", err
	}
	events, err := os.ReadFile(filepath.Join(filepath.Dir(string(g)), "cgroup.events"))
	return strings.Contains(string(events), "frozen 1"), err
}

// freeze returns when all processes have stopped. A process first completes a wait for the disk.
func (g Group) freeze(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		// With v1, a process that joins the group may keep it from freezing until it has been thawed.
		if g.isV1() && attempt%50 == 0 {
			if err := g.thaw(); err != nil {
				return err
			}
			time.Sleep(5 * time.Millisecond)
		}
		if err := g.write("FROZEN", "1"); err != nil {
			return err
		}
		if frozen, err := g.frozen(); frozen || err != nil {
			return err
		}
		if !wait.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("its processes do not stop, and may be waiting for a disk: %w", ctx.Err())
		}
	}
}

// thaw lets the processes continue. A group that is gone is no error.
func (g Group) thaw() error {
	if err := g.write("THAWED", "0"); !isGone(err) {
		return err
	}
	return nil
}
