package netdev

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Connections returns the clients' TCP connections to servers in the network namespace at path. It omits
// connections that processes in the namespace have opened.
//
// The information is from the kernel's socket monitoring: sock_diag(7), struct inet_diag_msg of
// linux/inet_diag.h.
func (l *Links) Connections(path string) ([]api.Connection, error) {
	conns, err := connectionsIn(path, unix.IPPROTO_TCP, openStates|1<<tcpListen)
	var list []api.Connection
	for _, c := range ofClients(conns) {
		list = append(list, api.Connection{
			ID: c.name(), Connecting: c.state == tcpSynReceived, Closing: c.state == tcpFinWait1, Closed: c.state == tcpCloseWait,
			In:  api.Flow{Bytes: c.in, Packets: c.packetsIn, Queued: c.unread, Silent: c.heard},
			Out: api.Flow{Bytes: c.out, Packets: c.packetsOut, Queued: c.unack, Silent: c.sent},
		})
	}
	return list, err
}

// Listening returns the TCP and UDP sockets of the servers in the network namespace at path.
func (l *Links) Listening(path string) ([]api.Listener, error) {
	tcp, err := connectionsIn(path, unix.IPPROTO_TCP, 1<<tcpListen)
	if err != nil {
		return nil, err
	}
	udp, err := connectionsIn(path, unix.IPPROTO_UDP, 1<<udpUnconnected)
	var list []api.Listener
	for _, c := range tcp {
		list = append(list, api.Listener{Protocol: api.TCP, Addr: netip.AddrPortFrom(c.addr, c.port)})
	}
	for _, c := range udp {
		list = append(list, api.Listener{Protocol: api.UDP, Addr: netip.AddrPortFrom(c.addr, c.port)})
	}
	return list, err
}

// connectionsIn returns the sockets of a protocol in a network namespace, IPv4 and IPv6. States is a
// set of bits.
func connectionsIn(path string, protocol uint8, states uint32) (conns []connection, err error) {
	err = Do(path, func() error {
		conns, err = connectionsHere(protocol, states)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the connections in %s: %w", path, err)
	}
	return conns, nil
}

// connectionsHere is connectionsIn for the thread's own network namespace.
func connectionsHere(protocol uint8, states uint32) (conns []connection, err error) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} { // AF_INET6 includes IPv4 clients of dual-stack servers
		found, err := connections(family, protocol, states)
		if err != nil {
			return nil, err
		}
		conns = append(conns, found...)
	}
	return conns, breakTies(conns)
}

// connection is a socket as the kernel describes it.
type connection struct {
	state                 uint8
	addr                  netip.Addr // local
	port                  uint16     // local
	peer                  netip.Addr
	peerPort              uint16
	unread, unack         uint32        // bytes; of a listener: connections in the accept queue, and its limit
	sent, heard           time.Duration // time since data were last sent and received
	acked                 time.Duration // time since the client's last acknowledgement, with or without data
	segment               uint32        // the size of the client's largest packets, at least 536
	inode                 uint32        // 0 in the accept queue, where no process has the socket
	in, out               uint64        // bytes received and sent
	packetsIn, packetsOut uint32        // with data
	family                uint8
	id                    socketID
}

// socketID is struct inet_diag_sockid.
type socketID [48]byte

// States of include/net/tcp_states.h.
const (
	tcpEstablished = 1
	tcpSynReceived = 3
	tcpFinWait1    = 4
	tcpCloseWait   = 8
	tcpListen      = 10

	udpUnconnected = 7 // TCP_CLOSE, the state of UDP servers

	openStates = 1<<tcpEstablished | 1<<tcpSynReceived | 1<<tcpFinWait1 | 1<<tcpCloseWait
)

// ofClients returns the connections from other machines and tasks to servers.
func ofClients(conns []connection) []connection {
	served := make(map[uint16]bool)
	for _, c := range conns {
		served[c.port] = served[c.port] || c.state == tcpListen
	}
	return slices.DeleteFunc(slices.Clone(conns), func(c connection) bool {
		return c.state == tcpListen || !served[c.port] || c.peer.IsLoopback()
	})
}

func (c connection) name() api.ConnectionID {
	return api.ConnectionID{Client: netip.AddrPortFrom(c.peer, c.peerPort), Port: c.port}
}

const (
	diagMessageSize = 72
	diagInfo        = 2 // INET_DIAG_INFO: struct tcp_info
)

// askSockets sends a struct inet_diag_req_v2, and returns the kernel's messages. The ID is zero for all sockets.
func askSockets(flags int, family, protocol uint8, states uint32, id socketID) ([][]byte, error) {
	req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, flags)
	head := []byte{family, protocol, 1 << (diagInfo - 1), 0} // the third byte selects the attributes
	req.AddRawData(append(binary.NativeEndian.AppendUint32(head, states), id[:]...))
	return req.Execute(unix.NETLINK_INET_DIAG, 0)
}

func connections(family, protocol uint8, states uint32) ([]connection, error) {
	// An inconsistent dump is good enough, because callers poll.
	messages, err := askSockets(unix.NLM_F_DUMP, family, protocol, states, socketID{})
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("dump sockets: %w", err)
	}
	var list []connection
	for _, m := range messages {
		if c, ok := parseConnection(m); ok {
			list = append(list, c)
		}
	}
	return list, nil
}

// again returns the present state of a TCP connection, and whether it is still open. Unlike
// connections, which takes milliseconds, it does not read all sockets of the machine.
func (c connection) again() (connection, bool, error) {
	messages, err := askSockets(0, c.family, unix.IPPROTO_TCP, openStates, c.id)
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE):
		return c, false, nil
	case err != nil:
		return c, false, fmt.Errorf("look up a socket: %w", err)
	case len(messages) == 0:
		return c, false, nil
	}
	now, ok := parseConnection(messages[0])
	return now, ok && openStates&(1<<now.state) != 0, nil
}

// parseConnection reads struct inet_diag_msg and the attributes that follow.
func parseConnection(m []byte) (connection, bool) {
	if len(m) < diagMessageSize {
		return connection{}, false
	}
	c := connection{
		family:   m[0],
		state:    m[1],
		id:       socketID(m[4:52]),
		port:     binary.BigEndian.Uint16(m[4:]),
		peerPort: binary.BigEndian.Uint16(m[6:]),
		unread:   binary.NativeEndian.Uint32(m[56:]),
		unack:    binary.NativeEndian.Uint32(m[60:]),
		inode:    binary.NativeEndian.Uint32(m[68:]),
	}
	if m[0] == unix.AF_INET {
		c.addr, c.peer = netip.AddrFrom4([4]byte(m[8:12])), netip.AddrFrom4([4]byte(m[24:28]))
	} else {
		c.addr, c.peer = netip.AddrFrom16([16]byte(m[8:24])).Unmap(), netip.AddrFrom16([16]byte(m[24:40])).Unmap()
	}
	// nl.ParseRouteAttr panics if the last attribute lacks its padding.
	for attrs := m[diagMessageSize:]; len(attrs) >= unix.SizeofRtAttr; {
		size, kind := int(binary.NativeEndian.Uint16(attrs)), binary.NativeEndian.Uint16(attrs[2:])
		if size < unix.SizeofRtAttr || size > len(attrs) {
			return connection{}, false
		}
		if kind == diagInfo {
			var info unix.TCPInfo // the kernel's version may have more or fewer fields
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unsafe.Sizeof(info)), attrs[unix.SizeofRtAttr:size])
			c.sent = time.Duration(info.Last_data_sent) * time.Millisecond
			c.heard = time.Duration(info.Last_data_recv) * time.Millisecond
			c.acked, c.segment = time.Duration(info.Last_ack_recv)*time.Millisecond, info.Rcv_mss
			c.in, c.out = info.Bytes_received, info.Bytes_sent
			c.packetsIn, c.packetsOut = info.Data_segs_in, info.Data_segs_out
		}
		attrs = attrs[min((size+unix.RTA_ALIGNTO-1)&^(unix.RTA_ALIGNTO-1), len(attrs)):]
	}
	return c, true
}
