package netdev

import (
	"fmt"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Listeners returns where programs in the thread's network namespace wait for clients. It omits loopback and link-local
// addresses, whose listeners keep their clients beside a published port. It also omits this process's UDP sockets:
// they are on orch's reserved ports, or send probes from random ones.
func Listeners() (*api.Listeners, error) {
	tcp, err := connectionsHere(unix.IPPROTO_TCP, 1<<tcpListen)
	if err != nil {
		return nil, err
	}
	udp, err := connectionsHere(unix.IPPROTO_UDP, 1<<udpUnconnected)
	if err != nil {
		return nil, err
	}
	own, err := ownSockets()
	if err != nil {
		return nil, err
	}
	udp = slices.DeleteFunc(udp, func(c connection) bool { return own[c.inode] })
	return &api.Listeners{Addrs: outwardAddrs(tcp), UDP: outwardAddrs(udp)}, nil
}

func outwardAddrs(sockets []connection) (addrs []netip.AddrPort) {
	for _, c := range sockets {
		if !c.addr.IsLinkLocalUnicast() && !c.addr.IsLoopback() {
			addrs = append(addrs, netip.AddrPortFrom(c.addr, c.port))
		}
	}
	return addrs
}

// ownSockets returns the inodes of this process's sockets.
func ownSockets() (map[uint32]bool, error) {
	const dir = "/proc/self/fd/"
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the daemon's own sockets: %w", err)
	}
	inodes := make(map[uint32]bool)
	for _, file := range files {
		target, _ := os.Readlink(dir + file.Name()) // the file may be closed by now
		var inode uint32
		if _, err := fmt.Sscanf(target, "socket:[%d]", &inode); err == nil {
			inodes[inode] = true
		}
	}
	return inodes, nil
}
