// Package figures formats the figures of a benchmark, and writes them into the marked blocks of the manual.
package figures

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Machine describes the machine that produced the figures.
type Machine struct {
	Kernel string `json:"kernel"`
	CPUs   int    `json:"cpus"`
	Load   string `json:"loadAverage"` // averages of 1, 5 and 15 minutes
}

// ThisMachine describes the current machine.
func ThisMachine() (Machine, error) {
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		return Machine{}, fmt.Errorf("read kernel release: %w", err)
	}
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return Machine{}, fmt.Errorf("read load average: %w", err)
	}
	return Machine{
		Kernel: unix.ByteSliceToString(uts.Release[:]),
		CPUs:   runtime.NumCPU(),
		Load:   strings.Join(strings.Fields(string(load))[:3], " "),
	}, nil
}

func (m Machine) String() string {
	return fmt.Sprintf("Linux %s, %d CPUs, load %s, %s", m.Kernel, m.CPUs, m.Load, runtime.Version())
}

// Short returns the kernel's version and the number of CPUs.
func (m Machine) Short() string {
	return fmt.Sprintf("Linux %s, %d CPUs", version.FindString(m.Kernel), m.CPUs)
}

var version = regexp.MustCompile(`\d+\.\d+`)

// Version returns the major and minor version that a command prints.
func Version(ctx context.Context, command ...string) (string, error) {
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("read the version of %s (`packaging/deps.sh bench` installs it): %w", command[0], err)
	}
	found := version.Find(out)
	if found == nil {
		return "", fmt.Errorf("%s prints no version: %s", command[0], out)
	}
	return string(found), nil
}

// Spread formats a set of durations as median and quantiles.
type Spread []time.Duration

// At returns the quantile q (0..1) of at least one duration.
func (s Spread) At(q float64) time.Duration {
	sorted := slices.Sorted(slices.Values(s))
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

// Mean returns the average of at least one duration.
func (s Spread) Mean() time.Duration {
	var sum time.Duration
	for _, d := range s {
		sum += d
	}
	return sum / time.Duration(len(s))
}

func (s Spread) String() string {
	return fmt.Sprintf("min %s, median %s, p99 %s, max %s (%d times)", Duration(s.At(0)), Duration(s.At(0.5)), Duration(s.At(0.99)), Duration(s.At(1)), len(s))
}

// Row returns a table's row with the number of durations, their median and the longest.
func (s Spread) Row(name string) []string {
	return []string{name, Count(len(s)), Duration(s.At(0.5)), Duration(s.At(1))}
}
