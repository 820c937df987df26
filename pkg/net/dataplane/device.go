package dataplane

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// mtu returns the MTU of an interface in bytes. It uses ioctl because netlink waits for a
// kernel lock that is held up to a tenth of a second when a container ends. That is
// exactly when the container must be removed from the backends.
func mtu(ifindex int) (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	request, err := unix.NewIfreq("")
	if err != nil {
		return 0, err
	}
	request.SetUint32(uint32(ifindex))
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, request); err != nil {
		return 0, fmt.Errorf("find interface %d: %w", ifindex, err)
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFMTU, request); err != nil {
		return 0, fmt.Errorf("read the MTU of %s: %w", request.Name(), err)
	}
	return int(request.Uint32()), nil
}
