package netdev

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The release after 0.7 deletes this file.

// nameServerOf06 is the address that releases up to 0.6.0 put on the loopback device. They add it again at their start.
var nameServerOf06 = netip.MustParseAddr("169.254.20.53")

// removeAddressOf06 removes that address, which would otherwise stay until the machine reboots.
func removeAddressOf06() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	err = netlink.AddrDel(lo, &netlink.Addr{IPNet: single(nameServerOf06)})
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil
	}
	return err
}
