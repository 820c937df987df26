package blockdev

import (
	"fmt"
	"os"
	"os/signal"
	"strings"

	"golang.org/x/sys/unix"
)

// The kernel frees memory by writing dirty pages through these processes. So they must not wait for memory themselves.

const protectedMark = "ORCH_MIRROR_PROTECTED"

// protect makes the process an I/O flusher that the OOM killer spares, as far as the kernel allows. The flag belongs
// to a thread, so protect executes the program again, on a locked thread. All threads and children then inherit it.
func protect() error {
	signal.Ignore(unix.SIGPIPE, unix.SIGHUP) // the reader of the messages may go
	if os.Getenv(protectedMark) != "" {
		return nil
	}
	_ = unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	// The nearest thing to fixed buffers: glibc reuses freed memory, and does not return it to the kernel.
	env := append(os.Environ(), protectedMark+"=1", "MALLOC_ARENA_MAX=1", "MALLOC_MMAP_THRESHOLD_=33554432", "MALLOC_TRIM_THRESHOLD_=268435456")
	return unix.Exec("/proc/self/exe", os.Args, env)
}

// lockMemory locks this process's memory, and the programs and libraries of other processes, as far as the kernel
// allows. A lock cannot be handed to another program.
func lockMemory(pids []int) {
	files := map[string]bool{}
	for _, pid := range pids {
		maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
		for field := range strings.FieldsSeq(string(maps)) {
			if strings.HasPrefix(field, "/usr/") && !files[field] {
				files[field] = true
				lockFile(field)
			}
		}
	}
	// With a limit, MCL_FUTURE would make allocations fail.
	if unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) == nil {
		_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
	}
}

// lockFile keeps a file in the page cache until this process ends.
func lockFile(name string) {
	f, err := os.Open(name)
	if err != nil {
		return
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil {
		if content, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED); err == nil {
			_ = unix.Mlock(content)
		}
	}
}
