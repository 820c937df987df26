// Package blockdev runs the data path of mirrored volumes, which is QEMU's block layer:
//
//	XFS - loop - nbdfuse - export: marks - qemu-storage-daemon: quorum -+- local image
//	                                                                    +- relay -+- TLS - the second's process - daemon - image
//	                                                                              +- sink, while the second copy is stale
//
// The marks (marks.go) say which regions may differ from the second copy, so a join (pair.go) compares only those.
//
// Each copy that is in use has a process of orch, which outlives the daemon (process.go). The daemon steers it
// through a Volume. This package decides nothing: docs/maintainers/mirror-rules.md says who may call what, and when.
package blockdev

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// Host is a machine's part of all mirrors.
type Host struct {
	StateDir, RunDir string
	// Command calls Run with its last argument, which is added here.
	Command []string
	// UnitProgram is the path of Command's program for systemd. If it is set, each lasting process gets a unit, which a
	// shutdown stops after the tasks and before the network. The file may have another version than the daemon.
	UnitProgram string
	Patience
}

// Patience has the times of a copy's process.
type Patience struct {
	Silence time.Duration // the link is broken if the other machine does not answer for so long
	Stall   time.Duration // or if it answers, but finishes no request
	Rest    time.Duration // a region keeps its mark for at least so long after its last write
}

// DefaultPatience keeps a commit's wait for a lost machine under 8 s, and bears a busy disk.
var DefaultPatience = Patience{Silence: 5 * time.Second, Stall: 30 * time.Second, Rest: 10 * time.Second}

// Volume is a machine's copy of a mirrored volume, with its process. Only one goroutine at a time may change it.
type Volume struct {
	Name     string
	host     *Host
	dir, run string
}

// Volume returns a volume, whether or not the machine has a copy.
func (h *Host) Volume(name string) *Volume {
	sum := sha256.Sum256([]byte(name)) // the path of a socket must be short
	return &Volume{Name: name, host: h, dir: filepath.Join(h.StateDir, name), run: filepath.Join(h.RunDir, fmt.Sprintf("%x", sum[:8]))}
}

// Names returns the volumes that have a copy here. Those that were retired have a name with RetiredMark.
func (h *Host) Names() (names []string) {
	entries, _ := os.ReadDir(h.StateDir) // missing until the first mirror
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// Lacks names what this machine lacks for mirrors, or returns "".
func Lacks() string {
	var lacks []string
	if runningKernel().Before(hostneeds.MirrorKernel) {
		lacks = append(lacks, fmt.Sprintf("Linux %s or newer", hostneeds.MirrorKernel))
	}
	for _, program := range hostneeds.MirrorPrograms {
		if _, err := exec.LookPath(program); err != nil {
			lacks = append(lacks, program)
		}
	}
	for _, device := range hostneeds.MirrorDevices {
		if _, err := os.Stat(device); err != nil {
			lacks = append(lacks, device)
		}
	}
	return strings.Join(lacks, ", ")
}

// runningKernel returns the kernel's version, or one that is older than all others.
func runningKernel() hostneeds.Version {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return hostneeds.Version{}
	}
	return hostneeds.Parse(unix.ByteSliceToString(name.Release[:]))
}
