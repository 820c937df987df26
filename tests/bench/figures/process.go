package figures

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Status returns a field of /proc/PID/status, in KiB.
func Status(pid int, field string) int {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range bytes.Lines(text) {
		if rest, ok := strings.CutPrefix(string(line), field+":"); ok {
			n, _ := strconv.Atoi(strings.Fields(rest)[0])
			return n
		}
	}
	return 0
}

// CPUTime returns the user and system time of a process; 0 if it has ended. It reads the process's clock, because
// /proc counts only in steps of 10 ms.
func CPUTime(pid int) time.Duration {
	const scheduler = 2                 // CPUCLOCK_SCHED
	clock := int32(^pid<<3 | scheduler) // as clock_getcpuclockid(3) makes it
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0
	}
	return time.Duration(used.Nano())
}
