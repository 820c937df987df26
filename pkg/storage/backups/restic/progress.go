package restic

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// work is what a process has done since its start.
type work struct {
	bytes int64 // read and written, also on sockets and pipes; see unsent
	cpu   time.Duration
}

func workOf(pid int) (work, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return work{}, err
	}
	moved, errIO := process.IO()
	stat, errStat := process.Stat()
	if err := errors.Join(errIO, errStat); err != nil {
		return work{}, err
	}
	const tick = 10 * time.Millisecond
	return work{bytes: int64(moved.RChar+moved.WChar) - unsent(pid), cpu: time.Duration(stat.UTime+stat.STime) * tick}, nil
}

// unsent returns the bytes in the send queues of a process's sockets, or 0 if the kernel does not tell. A slow store
// may need longer than our patience for the megabytes that restic has queued at once.
func unsent(pid int) (bytes int64) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(process)
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if target, _ := os.Readlink(dir + entry.Name()); !strings.HasPrefix(target, "socket:") {
			continue
		}
		number, _ := strconv.Atoi(entry.Name())
		if socket, err := unix.PidfdGetfd(process, number, 0); err == nil {
			queued, _ := unix.IoctlGetUint32(socket, unix.SIOCOUTQ)
			bytes += int64(queued)
			unix.Close(socket)
		}
	}
	return bytes
}
