package netdev

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

const allStates = 1<<32 - 1

// Abandoned returns those TCP connections to a server in the thread's network namespace whose socket is gone.
//
// A task may serve a connection without a socket: it can forward the packets, or have its own network stack. So a
// connection counts only if the namespace listens on its port, and does not translate its destination.
func Abandoned(server netip.Addr, conns []api.ConnectionID) ([]api.ConnectionID, error) {
	alive, err := translatedClients(server)
	if err != nil {
		return nil, err
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := connections(family, unix.IPPROTO_TCP, allStates)
		if err != nil {
			return nil, err
		}
		for _, s := range sockets {
			alive[s.name().Client] = true
		}
	}
	var abandoned []api.ConnectionID
	for _, c := range conns {
		if alive[c.Client] {
			continue
		}
		gone, err := reachesListener(server, c) // a dump can miss a socket, but this lookup cannot
		if err != nil {
			return nil, err
		}
		if gone {
			abandoned = append(abandoned, c)
		}
	}
	return abandoned, nil
}

// reachesListener reports whether the kernel would give a packet of the connection to a listening socket.
func reachesListener(server netip.Addr, c api.ConnectionID) (bool, error) {
	var id socketID
	binary.BigEndian.PutUint16(id[0:], c.Port)
	binary.BigEndian.PutUint16(id[2:], c.Client.Port())
	copy(id[4:], server.AsSlice())
	copy(id[20:], c.Client.Addr().AsSlice())
	copy(id[40:], slices.Repeat([]byte{0xff}, 8)) // INET_DIAG_NOCOOKIE
	messages, err := askSockets(0, familyOf(server), unix.IPPROTO_TCP, allStates, id)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return false, fmt.Errorf("look up a socket: %w", err)
	}
	if len(messages) == 0 {
		return false, nil
	}
	found, ok := parseConnection(messages[0])
	return ok && found.state == tcpListen, nil
}

// translatedClients returns the clients whose TCP connections netfilter sends to another address or port.
func translatedClients(server netip.Addr) (map[netip.AddrPort]bool, error) {
	clients := make(map[netip.AddrPort]bool)
	count, err := trackingSetting("count")
	if errors.Is(err, os.ErrNotExist) || (err == nil && count == 0) {
		return clients, nil
	}
	flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, netlink.InetFamily(familyOf(server)))
	if err != nil {
		return nil, fmt.Errorf("list tracked connections: %w", err)
	}
	for _, f := range flows {
		asked, answered := f.Forward, f.Reverse
		if asked.Protocol == unix.IPPROTO_TCP && (!asked.DstIP.Equal(answered.SrcIP) || asked.DstPort != answered.SrcPort) {
			client, _ := netip.AddrFromSlice(asked.SrcIP)
			clients[netip.AddrPortFrom(client.Unmap(), asked.SrcPort)] = true
		}
	}
	return clients, nil
}

func familyOf(addr netip.Addr) uint8 {
	if addr.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
