package addresses

import (
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/net/addresses/floating"
)

// Host is a node's machine. Package floating describes the functions for the network.
type Host struct {
	Now        func() time.Time
	Interfaces func() ([]*floating.Interface, error)
	IsGateway  func(netip.Addr) bool
	Hold       func(i *floating.Interface, addr netip.Addr, lifetime time.Duration) error
	Release    func(index int, addr netip.Addr) error
	Announce   func(i *floating.Interface, addr netip.Addr, background func(func())) error
	Probe      func(i *floating.Interface, addr netip.Addr, timeout time.Duration, local []*floating.Interface) (net.HardwareAddr, error)
	// Save keeps a text for the next daemon to Load. nil removes it.
	Save func(text []byte) error
	Load func() ([]byte, error)
}

// ThisHost returns this machine. file keeps the addresses for the next daemon. It must not survive a boot.
func ThisHost(file string) Host {
	return Host{
		Now: time.Now, Interfaces: floating.Interfaces, IsGateway: floating.IsGateway,
		Hold: floating.Hold, Release: floating.Release, Announce: floating.Announce, Probe: floating.Probe,
		Load: func() ([]byte, error) { return os.ReadFile(file) },
		Save: func(text []byte) error {
			if text == nil {
				return os.RemoveAll(file)
			}
			return atomicfile.Write(file, text, atomicfile.Options{Sync: true, KeepMode: true})
		},
	}
}
