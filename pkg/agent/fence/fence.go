// Package fence kills the tasks of singletons when the node's lease with the managers ends. The
// managers may then start them on another node. A process of its own, the guard, does that,
// because the daemon may be dead or hang.
//
// Daemon and guard share a directory with the end of the lease, and with a file for each task that
// must not outlive the lease. The daemon extends the lease after each report that the leader
// accepts. If the daemon dies, the guard goes on with these files. If the guard dies, it releases
// a lock, and the daemon starts another one.
//
// The fence fails if both processes are killed or paused, or if a virtual machine is frozen
// without its clock noticing.
package fence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// Fence is the daemon's side.
type Fence struct {
	dir   string
	start func(lock *os.File) error

	mu    sync.Mutex
	until time.Duration
	tasks map[api.TaskID]string // their containers, as in the files
}

// New returns the fence in a directory, with the lease and the tasks of an earlier daemon. Start
// starts a guard that holds the lock until it ends.
func New(dir string, start func(lock *os.File) error) (*Fence, error) {
	if err := os.MkdirAll(filepath.Join(dir, tasksDir), 0o700); err != nil {
		return nil, fmt.Errorf("make fence: %w", err)
	}
	until, err := readLease(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	tasks, err := readTasks(dir)
	if err != nil {
		return nil, err
	}
	return &Fence{dir: dir, start: start, until: until, tasks: tasks}, nil
}

const (
	tasksDir  = "tasks"
	leaseFile = "lease"
	lockFile  = "lock"
)

// Now returns the time since the machine's start, including sleep.
func (*Fence) Now() time.Duration { return now() }

func now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("read CLOCK_BOOTTIME: %v", err)) // since Linux 2.6.39
	}
	return time.Duration(ts.Nano())
}

// Renew extends the lease, and never shortens it. It also replaces a dead guard.
func (f *Fence) Renew(until time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if until > f.until {
		if err := writeFile(f.dir, leaseFile, fmt.Sprintf("%d %s", until, bootID())); err != nil {
			return fmt.Errorf("renew fence: %w", err)
		}
		f.until = until
	}
	if len(f.tasks) == 0 {
		return nil
	}
	return f.ensureGuard()
}

// Left returns how long the lease is still valid.
func (f *Fence) Left() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.until - now()
}

// Guard has the task killed when the lease ends. While the container's ID is unknown, it is empty,
// and the guard relies on the engine.
func (f *Fence) Guard(task api.TaskID, container string) error {
	if container != "" && !isContainer(container) {
		return fmt.Errorf("fence task %s: %q is not the ID of a container", task, container)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if known, ok := f.tasks[task]; ok && known == container {
		return nil
	}
	if err := writeFile(filepath.Join(f.dir, tasksDir), string(task), container); err != nil {
		return fmt.Errorf("fence task %s: %w", task, err)
	}
	f.tasks[task] = container
	return f.ensureGuard()
}

// Release removes a task that has ended.
func (f *Fence) Release(task api.TaskID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.tasks[task]; !ok {
		return nil
	}
	if err := os.Remove(filepath.Join(f.dir, tasksDir, string(task))); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("release task %s from the fence: %w", task, err)
	}
	delete(f.tasks, task)
	return nil
}

// Reset forgets the lease, the tasks and the guard of a former node. That guard would ask the engine for the wrong
// node's containers, so the next task gets a new one.
func (f *Fence) Reset() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := os.RemoveAll(f.dir); err != nil {
		return fmt.Errorf("reset fence: %w", err)
	}
	f.until = 0
	clear(f.tasks)
	if err := os.MkdirAll(filepath.Join(f.dir, tasksDir), 0o700); err != nil {
		return fmt.Errorf("reset fence: %w", err)
	}
	return nil
}

// ensureGuard starts a guard unless one holds the lock.
func (f *Fence) ensureGuard() error {
	lock, err := os.OpenFile(filepath.Join(f.dir, lockFile), os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return fmt.Errorf("lock fence: %w", err)
	}
	defer func() { _ = lock.Close() }()
	switch err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil
	case err != nil:
		return fmt.Errorf("lock fence: %w", err)
	}
	if err := f.start(lock); err != nil {
		return fmt.Errorf("start the guard of the fence: %w", err)
	}
	return nil
}

// writeFile replaces a file atomically. It does not wait for the disk, which may hang while the lease runs.
func writeFile(dir, name, content string) error {
	return atomicfile.Write(filepath.Join(dir, name), []byte(content), atomicfile.Options{})
}

// readLease returns the end of the lease. A lease from before the machine's last start has ended.
func readLease(dir string) (time.Duration, error) {
	content, err := os.ReadFile(filepath.Join(dir, leaseFile))
	if err != nil {
		return 0, fmt.Errorf("read lease: %w", err)
	}
	end, boot, _ := strings.Cut(string(content), " ")
	ns, err := strconv.ParseInt(end, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read lease %q: %w", content, err)
	}
	if boot != bootID() {
		return 0, nil
	}
	return time.Duration(ns), nil
}

// bootID identifies the machine's last start.
var bootID = sync.OnceValue(func() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // always exists
	return strings.TrimSpace(string(id))
})

func readTasks(dir string) (map[api.TaskID]string, error) {
	entries, err := os.ReadDir(filepath.Join(dir, tasksDir))
	if err != nil {
		return nil, fmt.Errorf("read fenced tasks: %w", err)
	}
	tasks := map[api.TaskID]string{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		container, err := os.ReadFile(filepath.Join(dir, tasksDir, e.Name()))
		if errors.Is(err, os.ErrNotExist) {
			continue // released meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("read fenced task: %w", err)
		}
		tasks[api.TaskID(e.Name())] = string(container)
	}
	return tasks, nil
}
