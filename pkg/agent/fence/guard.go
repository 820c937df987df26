package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// alert is how often the guard kills tasks without a lease. A container whose start had begun
	// before the end of the lease may still appear.
	alert = 20 * time.Millisecond
	// calm is the longest time between two checks of the lease.
	calm = 250 * time.Millisecond
	// engineTimeout limits a call of the engine, which may hang.
	engineTimeout = 2 * time.Second
)

// RunGuard guards the tasks of a fence until ctx ends or the fence's directory is deleted. While
// there is no lease, it kills the tasks again and again: by their control groups, which works
// without the engine, and by end. End asks the engine to kill a task's container, or to remove one
// that has not started.
func RunGuard(ctx context.Context, dir string, end func(context.Context, api.TaskID) error, log *slog.Logger) error {
	calls := make(chan struct{}, 1) // full while the engine is called
	for ctx.Err() == nil {
		tasks, err := readTasks(dir)
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		until, leaseErr := readLease(dir)
		if err := errors.Join(err, leaseErr); err != nil && !errors.Is(err, os.ErrNotExist) {
			log.Error("cannot read the fence: the lease counts as ended", "err", err)
		}
		pause := min(until-now(), calm)
		if pause <= 0 {
			pause = calm
			if len(tasks) > 0 {
				pause = alert
				killAll(ctx, tasks, end, calls, log)
			}
		}
		wait.Sleep(ctx, pause)
	}
	return nil
}

// killAll kills all tasks. It calls the engine in the background, one call at a time.
func killAll(ctx context.Context, tasks map[api.TaskID]string, end func(context.Context, api.TaskID) error, calls chan struct{}, log *slog.Logger) {
	for id, container := range tasks {
		if container == "" {
			continue
		}
		killed, err := killContainer(container)
		if err != nil {
			log.Error("cannot kill a task without a lease", "task", id, "err", err)
		}
		if killed > 0 {
			log.Warn("killed a task: the node has lost its lease with the managers", "task", id)
		}
	}
	select {
	case calls <- struct{}{}:
	default:
		return
	}
	go func() {
		defer func() { <-calls }()
		ctx, cancel := context.WithTimeout(ctx, engineTimeout)
		defer cancel()
		for id := range tasks {
			if err := end(ctx, id); err != nil {
				log.Error("the engine cannot kill a task without a lease", "task", id, "err", err)
			}
		}
	}()
}

const cgroupRoot = "/sys/fs/cgroup"

// killContainer kills all processes in a container's control groups, and returns their number.
func killContainer(container string) (killed int, err error) {
	if !isContainer(container) {
		return 0, fmt.Errorf("%q is not a container's ID: nothing is killed", container)
	}
	files, err := filepath.Glob("/proc/[0-9]*/cgroup")
	if err != nil {
		return 0, fmt.Errorf("list processes: %w", err)
	}
	var errs []error
	var last string
	for _, file := range files {
		group := groupOf(file, container)
		if group == "" {
			continue
		}
		killed, last = killed+1, group
		// All at once, so that no process can fork meanwhile (cgroup v2, Linux 5.14).
		if os.WriteFile(filepath.Join(cgroupRoot, group, "cgroup.kill"), []byte("1"), 0) == nil {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err := killProcess(pid, file, container); err != nil {
			errs = append(errs, err)
		}
	}
	// With cgroup v1, a paused process dies only when it is thawed. Its code does not run again.
	if killed > 0 && len(errs) == 0 {
		_ = os.WriteFile(filepath.Join(cgroupRoot, "freezer", last, "freezer.state"), []byte("THAWED"), 0) // v2 has no such file
	}
	return killed, errors.Join(errs...)
}

// containerID matches a whole ID. A part of one could match other containers' processes.
var containerID = regexp.MustCompile(`^[0-9a-f]{64}$`)

func isContainer(id string) bool { return containerID.MatchString(id) }

// groupOf returns a process's control group if it is the container's, else "".
func groupOf(file, container string) string {
	content, err := os.ReadFile(file)
	if err != nil {
		return "" // it has ended
	}
	for line := range strings.Lines(string(content)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) == 3 {
			if group := groupIn(parts[2], container); group != "" {
				return group
			}
		}
	}
	return ""
}

// groupIn returns the container's own control group, which is the path or a parent of it. Its name
// is ID, or with systemd docker-ID.scope. The result is empty if the path is not the container's.
func groupIn(path, container string) string {
	end := 0
	for element := range strings.SplitSeq(path, "/") {
		end += len(element)
		if element == container || strings.HasSuffix(element, "-"+container+".scope") {
			return path[:end]
		}
		end++ // the slash
	}
	return ""
}

// killProcess kills a process unless its PID has been reused outside the container.
func killProcess(pid int, file, container string) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open process %d: %w", pid, err)
	}
	defer func() { _ = unix.Close(fd) }()
	if groupOf(file, container) == "" {
		return nil
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill process %d: %w", pid, err)
	}
	return nil
}
