package blockdev

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Holder is a process that keeps an unmounted file system in use.
type Holder struct {
	PID     int
	Program string
	// ByMount: the process has nothing open there, but its mount namespace has another mount of the file system.
	ByMount bool `json:",omitempty"`
}

// mostHolders keeps a Status within maxMessage.
const mostHolders = 5

// findHolders returns the oldest holders of a device's file system, as far as /proc shows them before ctx ends.
func findHolders(ctx context.Context, device string) (found []Holder) {
	var stat unix.Stat_t
	if err := unix.Stat(device, &stat); err != nil {
		return nil
	}
	search := holderSearch{major: unix.Major(stat.Rdev), minor: unix.Minor(stat.Rdev), namespaces: map[string]bool{}}
	for _, pid := range processIDs() {
		if ctx.Err() != nil || len(found) == mostHolders {
			break
		}
		dir := fmt.Sprint("/proc/", pid)
		hasMount := search.isFirstWithMount(dir)
		uses := search.hasOpen(dir) || search.hasMapped(dir)
		if uses || hasMount {
			name, _ := os.ReadFile(dir + "/comm") // the process may have ended
			found = append(found, Holder{PID: pid, Program: strings.TrimSpace(string(name)), ByMount: !uses})
		}
	}
	return found
}

// processIDs returns the IDs of all processes, in ascending order.
func processIDs() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}

// holderSearch looks for a device in the directories of processes. What it cannot read holds nothing.
type holderSearch struct {
	major, minor uint32
	namespaces   map[string]bool // the mount namespaces that it has read
}

// hasOpen looks at a process's directories, program and descriptors.
func (s holderSearch) hasOpen(dir string) bool {
	descriptors, _ := filepath.Glob(dir + "/fd/*")
	return slices.ContainsFunc(append(descriptors, dir+"/cwd", dir+"/root", dir+"/exe"), func(link string) bool {
		var stat unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, 0, &stat) // asks no server of NFS or FUSE
		return err == nil && stat.Dev_major == s.major && stat.Dev_minor == s.minor
	})
}

func (s holderSearch) hasMapped(dir string) bool {
	return hasField(dir+"/maps", 3, fmt.Sprintf("%02x:%02x", s.major, s.minor))
}

// isFirstWithMount reports whether a process is the first of a mount namespace that has the device mounted.
func (s holderSearch) isFirstWithMount(dir string) bool {
	namespace, err := os.Readlink(dir + "/ns/mnt")
	if err != nil || s.namespaces[namespace] {
		return false
	}
	s.namespaces[namespace] = true
	return hasField(dir+"/mountinfo", 2, fmt.Sprintf("%d:%d", s.major, s.minor))
}

// hasField reports whether a line of a file has a value in the field with this index.
func hasField(path string, index int, value string) bool {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > index && fields[index] == value {
			return true
		}
	}
	return false
}
