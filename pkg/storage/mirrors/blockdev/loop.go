package blockdev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	loopControl = "/dev/loop-control"
	blockSize   = 4096
	// quickly separates two looks at something that a start or a failover waits for.
	quickly = 5 * time.Millisecond
)

// attachLoop returns a loop device for the first size bytes of a file. The kernel removes the device when it is neither
// open nor mounted. Until then the file is locked.
func attachLoop(path string, size int64) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	if _, err := file.Stat(); err != nil { // FUSE learns the size from this
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	info := unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO, Sizelimit: uint64(size)}
	config := &unix.LoopConfig{Fd: uint32(file.Fd()), Size: blockSize, Info: info}
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a loop device: %w", err)
		}
		device, err := configureLoop(number, config)
		if err == nil {
			return device, nil
		}
		isTaken := errors.Is(err, unix.EBUSY) || errors.Is(err, unix.ENXIO) // by another program, meanwhile
		if !isTaken {
			return nil, fmt.Errorf("attach %s to a loop device: %w", path, err)
		}
	}
}

// configureLoop opens a free loop device, and gives it its file.
func configureLoop(number int, config *unix.LoopConfig) (*os.File, error) {
	device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlLoopConfigure(int(device.Fd()), config); err != nil {
		device.Close()
		return nil, err
	}
	return device, nil
}

// resizeLoop gives a loop device that is in use more of its file.
func resizeLoop(path string, size int64) error {
	device, err := os.Open(path)
	if err != nil {
		return err
	}
	defer device.Close()
	info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	if err == nil {
		info.Sizelimit = uint64(size)
		err = unix.IoctlLoopSetStatus64(int(device.Fd()), info)
	}
	return os.NewSyscallError("resize "+path, err)
}

// mountXFS mounts a device. An earlier mount of the same file system may be dead, but not yet gone.
func mountXFS(device, dir string, flags uintptr) error {
	return os.NewSyscallError("mount XFS at "+dir, unix.Mount(device, dir, "xfs", flags|unix.MS_NOATIME, "nouuid"))
}

// boundWrites keeps a device's requests small and its dirty pages few. A flush waits behind them, and so do the writers
// of other disks. The settings outlive a loop device's file, so the caller undoes them.
func boundWrites(device string) (undo func()) {
	old := map[string][]byte{}
	for name, value := range map[string]string{"queue/max_sectors_kb": "256", "bdi/max_ratio": "5", "bdi/strict_limit": "1"} {
		path := filepath.Join("/sys/block", filepath.Base(device), name)
		was, err := os.ReadFile(path)
		if err != nil { // Linux 6.1 has no strict_limit
			continue
		}
		if err := os.WriteFile(path, []byte(value), 0); err == nil {
			old[path] = was
		}
	}
	return func() {
		for path, was := range old {
			_ = os.WriteFile(path, was, 0)
		}
	}
}

// awaitUnlocked waits until no process and no loop device has a file's lock.
func awaitUnlocked(ctx context.Context, path string) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if !wait.Poll(ctx, quickly, func() bool { return unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil }) {
		return fmt.Errorf("%s is still in use: %w", path, ctx.Err())
	}
	return unix.Flock(int(file.Fd()), unix.LOCK_UN) // a child between fork and exec may share the descriptor
}
