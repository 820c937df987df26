package blockdev

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// zfsMagic is the type of ZFS in statfs.
const zfsMagic = 0x2fc12fc1

// Facts returns QEMU's version and the copies without reserved space, for `orch doctor`. An unknown fact stays zero.
func (h *Host) Facts(ctx context.Context) *api.MirrorFacts {
	facts := &api.MirrorFacts{}
	if out, err := exec.CommandContext(ctx, storageDaemon, "--version").Output(); err == nil {
		_, _ = fmt.Sscanf(string(out), storageDaemon+" version %d.%d", &facts.QEMU[0], &facts.QEMU[1])
	}
	for _, name := range h.Names() {
		if strings.Contains(name, RetiredMark) {
			continue
		}
		if system := h.Volume(name).copiesOnWrite(); system != "" {
			facts.FileSystem = system
			facts.Unreserved = append(facts.Unreserved, name)
		}
	}
	return facts
}

// copiesOnWrite returns the name of the image's file system if each overwrite needs free space there, or else "".
func (v *Volume) copiesOnWrite() string {
	f, err := os.Open(v.image())
	if err != nil {
		return ""
	}
	defer f.Close()
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil {
		return ""
	}
	switch disk.Type {
	case zfsMagic:
		return api.ZFS
	case unix.BTRFS_SUPER_MAGIC:
		if flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS); err == nil && flags&flagNoCOW == 0 {
			return api.Btrfs
		}
	}
	return ""
}
