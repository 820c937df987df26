// Package hostneeds says what a node needs of its machine. The daemon applies these rules, and the set-up over ssh
// uses them to say beforehand what a machine will lack.
package hostneeds

import "fmt"

// Version is the version of a kernel or a program, without its third number.
type Version struct{ Major, Minor int }

// The oldest versions that work.
var (
	// MirrorKernel is the oldest Linux for mirrored volumes. With full memory, older kernels stop writing to a loop
	// device on FUSE: see docs/maintainers/mirror-engine.md.
	MirrorKernel = Version{6, 1}
	// Restic makes backups.
	Restic = Version{0, 14}
	// Rsync moves volumes.
	Rsync = Version{3, 2}
	// TestedQEMU is the oldest QEMU with which mirrors have been tested. A node accepts an older one.
	TestedQEMU = Version{7, 2}
)

// Parse reads the beginning of a text such as 5.14.0-503.el9. An unreadable version is older than all others.
func Parse(text string) (v Version) {
	_, _ = fmt.Sscanf(text, "%d.%d", &v.Major, &v.Minor)
	return v
}

// Before reports whether v is older than other.
func (v Version) Before(other Version) bool {
	return v.Major < other.Major || (v.Major == other.Major && v.Minor < other.Minor)
}

func (v Version) String() string { return fmt.Sprintf("%d.%d", v.Major, v.Minor) }

// Mirrored volumes need these programs and devices.
var (
	MirrorPrograms = []string{"qemu-storage-daemon", "nbdfuse", "mkfs.xfs"}
	MirrorDevices  = []string{"/dev/fuse", "/dev/loop-control"}
)
