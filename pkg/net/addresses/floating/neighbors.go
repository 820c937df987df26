package floating

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
)

// questions is how often a probe asks.
const questions = 3

var (
	broadcast = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	unknown   = net.HardwareAddr{0, 0, 0, 0, 0, 0}
)

// neighbors speaks ARP or NDP about one address on one interface.
type neighbors interface {
	io.Closer
	SetReadDeadline(time.Time) error
	announce() error
	ask() error
	// answer reads one packet. It returns the sender's hardware address if the sender has the address, or else nil.
	answer() (net.HardwareAddr, error)
}

func open(i *Interface, addr netip.Addr) (neighbors, error) {
	if addr.Is4() {
		c, err := arp.Dial(&i.Interface)
		return arpNeighbors{c, i.HardwareAddr, addr}, err
	}
	c, _, err := ndp.Listen(&i.Interface, ndp.Unspecified)
	return ndpNeighbors{c, i.HardwareAddr, addr}, err
}

// Announce tells the network once that the address is at this interface: by a gratuitous ARP request, or by an
// unsolicited neighbor advertisement. It passes the closing of its socket to background, because the kernel takes
// many milliseconds for that.
func Announce(i *Interface, addr netip.Addr, background func(func())) error {
	n, err := open(i, addr)
	if err == nil {
		err = n.announce()
		background(func() { _ = n.Close() })
	}
	if err != nil {
		return fmt.Errorf("announce %s on %s: %w", addr, i.Name, err)
	}
	return nil
}

// Probe returns the hardware address of another machine that answers for the address, or nil if none does within the
// timeout. It ignores answers from the local interfaces. A probe changes no neighbor's entry for the address.
func Probe(i *Interface, addr netip.Addr, timeout time.Duration, local []*Interface) (net.HardwareAddr, error) {
	n, err := open(i, addr)
	if err != nil {
		return nil, fmt.Errorf("probe %s on %s: %w", addr, i.Name, err)
	}
	defer n.Close()
	for range questions {
		err := errors.Join(n.ask(), n.SetReadDeadline(time.Now().Add(timeout/questions)))
		for err == nil {
			var mac net.HardwareAddr
			if mac, err = n.answer(); mac != nil && !slices.ContainsFunc(local, func(l *Interface) bool { return bytes.Equal(l.HardwareAddr, mac) }) {
				return mac, nil
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, fmt.Errorf("probe %s on %s: %w", addr, i.Name, err)
		}
	}
	return nil, nil
}

type arpNeighbors struct {
	*arp.Client
	mac  net.HardwareAddr
	addr netip.Addr
}

func (n arpNeighbors) announce() error { return n.request(n.addr) }
func (n arpNeighbors) ask() error      { return n.request(netip.IPv4Unspecified()) } // RFC 5227

func (n arpNeighbors) request(sender netip.Addr) error {
	p, err := arp.NewPacket(arp.OperationRequest, n.mac, sender, unknown, n.addr)
	if err != nil {
		return err
	}
	return n.WriteTo(p, broadcast)
}

func (n arpNeighbors) answer() (net.HardwareAddr, error) {
	p, _, err := n.Read()
	if errors.As(err, new(*net.OpError)) {
		return nil, err
	}
	if err != nil || p.SenderIP != n.addr { // other errors are about malformed packets
		return nil, nil
	}
	return p.SenderHardwareAddr, nil
}

type ndpNeighbors struct {
	*ndp.Conn
	mac  net.HardwareAddr
	addr netip.Addr
}

func (n ndpNeighbors) announce() error {
	options := []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: n.mac}}
	return n.WriteTo(&ndp.NeighborAdvertisement{Override: true, TargetAddress: n.addr, Options: options}, nil, netip.IPv6LinkLocalAllNodes())
}

func (n ndpNeighbors) ask() error {
	group, err := ndp.SolicitedNodeMulticast(n.addr)
	if err != nil {
		return err
	}
	options := []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: n.mac}}
	return n.WriteTo(&ndp.NeighborSolicitation{TargetAddress: n.addr, Options: options}, nil, group)
}

func (n ndpNeighbors) answer() (net.HardwareAddr, error) {
	msg, _, _, err := n.ReadFrom()
	if na, ok := msg.(*ndp.NeighborAdvertisement); ok && na.TargetAddress == n.addr {
		for _, option := range na.Options {
			if link, ok := option.(*ndp.LinkLayerAddress); ok {
				return link.Addr, nil
			}
		}
	}
	return nil, err
}
