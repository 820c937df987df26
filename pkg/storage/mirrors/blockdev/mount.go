package blockdev

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// mount starts the programs, and mounts the volume. The caller calls undo before the device goes.
func (p *primary) mount() (undo func(), _ error) {
	size := p.marker.imageSize()
	if err := p.relay.start(p.life); err != nil {
		return nil, err
	}
	if err := p.startQuorum(size); err != nil {
		return nil, err
	}
	if err := p.quorum.connect(); err != nil {
		return nil, err
	}
	if err := p.export.start(p.life, p.end); err != nil {
		return nil, err
	}
	if err := os.WriteFile(deviceFile, nil, 0o600); err != nil {
		return nil, err
	}
	var err error
	p.fuse, err = p.start(p.life, "disk.pid", "nbdfuse", "-C", "1", "-P", "disk.pid", deviceFile, "nbd+unix:///?socket="+exportSocket)
	if err != nil {
		return nil, err
	}
	device, err := attachLoop(deviceFile, size)
	if err != nil {
		return nil, err
	}
	defer device.Close()
	p.device = device.Name()
	// Without its name, nbdfuse's file lasts as long as the device, and `df` does not wait for it.
	if err := unix.Unmount(deviceFile, unix.MNT_DETACH); err != nil {
		return nil, err
	}
	if err := os.Remove(deviceFile); err != nil { // this removes the mount's copies in other namespaces
		return nil, err
	}
	if err := mountXFS(p.device, p.MountPoint, p.mountFlags()); err != nil {
		if isDamage(err) { // no mark covers it, so the next join must compare everything
			err = errors.Join(err, p.marks.setTokens(p.marks.tokens.givenUp()))
		}
		return nil, err
	}
	return boundWrites(p.device), nil
}

// mountFlags says which calls of a program wait for the disks.
func (c *Config) mountFlags() uintptr {
	switch {
	case !c.SelfFlush:
		return unix.MS_SYNCHRONOUS
	case c.SyncDirectories:
		return unix.MS_DIRSYNC
	}
	return 0
}

// isDamage reports whether XFS has refused a mount for the content of its device.
func isDamage(err error) bool {
	return errors.Is(err, unix.EUCLEAN) || errors.Is(err, unix.EBADMSG) || errors.Is(err, unix.EINVAL)
}

// startQuorum starts QEMU for an image of this size. It flushes first what an earlier QEMU has written: a new one
// skips flushes until its own first write.
func (p *primary) startQuorum(size int64) (err error) {
	if err := p.disk.Sync(); err != nil {
		return diskFault(err)
	}
	if p.sink, err = p.startDaemon(p.life, "sink", fmt.Sprint(sinkNode, size)); err != nil {
		return err
	}
	p.both, err = p.startDaemon(p.life, quorumSocket, imageNode, legNode, quorumNode)
	return err
}

// useDevice lets the file system fill its device, and ends the state Starting.
func (p *primary) useDevice() {
	_ = exec.CommandContext(p.life, "xfs_growfs", "-d", p.MountPoint).Run() // it fails if there is too little to add
	used, total, _ := measure(p.MountPoint)                                 // watch has the error
	size := p.marker.imageSize()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Size, p.status.Used, p.status.Total = size, used, total
	p.setState(Alone)
}

// grow gives the mounted volume the image's new size. The primary must be alone. A failure ends the process.
func (p *primary) grow() {
	size, err := p.disk.size()
	if err == nil {
		err = p.growDevice(size)
	}
	if err != nil {
		p.end(fmt.Errorf("grow to %d MiB: %w", size>>20, err))
		return
	}
	p.useDevice()
}

// growDevice replaces QEMU, which cannot resize an export. Writes wait meanwhile.
func (p *primary) growDevice(size int64) error {
	p.joining.Lock() // the last join has ended
	defer p.joining.Unlock()
	if err := p.marker.grow(size); err != nil {
		return err
	}
	err := p.quorum.reconnect(p.life, func() error {
		p.both.stop()
		p.sink.stop()
		return p.startQuorum(size)
	})
	if err != nil {
		return err
	}
	p.lockMemory()
	return resizeLoop(p.device, size)
}
