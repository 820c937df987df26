package doctor

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/hostneeds"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// mirrors warns about an untested QEMU, and about copies that a full disk would stop.
func mirrors(f *node) (found []Finding) {
	m := f.Mirrors
	if m == nil {
		return nil
	}
	qemu := hostneeds.Version{Major: m.QEMU[0], Minor: m.QEMU[1]}
	if qemu.Major > 0 && qemu.Before(hostneeds.TestedQEMU) {
		found = append(found, bad(Warn, "upgrade the system to Debian 12, Ubuntu 24.04 or newer, after `orch node drain "+shell.Word(f.name)+"`; or keep the services with mirrors off this node with a constraint",
			"mirrored volumes have not been tested with this node's QEMU %s, only with %s and newer", qemu, hostneeds.TestedQEMU))
	}
	if len(m.Unreserved) == 0 {
		return found
	}
	do := "keep free space on that disk. New copies are reserved: `orch node drain " + shell.Word(f.name) + "` until `orch volume ls` shows both copies on other nodes"
	if m.FileSystem == api.ZFS {
		do = "give /var/lib/orch/mirrors a dataset of its own, with a `refreservation` of more than the sizes of all copies; this warning stays"
	}
	return append(found, bad(Warn, do, "%s reserves no space for this node's copy of %s, so writes fail if the disk is full", m.FileSystem, enumerate(m.Unreserved)))
}
