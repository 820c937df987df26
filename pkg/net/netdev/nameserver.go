package netdev

import (
	"errors"
	"fmt"
	"net"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

const dnsPort = 53

// ListenDNS opens the sockets of a name server in the network namespace at path, whose loopback
// device must be up. Processes there reach the sockets at port 53 of api.NameServer. The namespace
// lives until the caller closes both sockets.
//
// The sockets have other ports, because a task may run its own name server on 0.0.0.0:53.
func ListenDNS(path string) (packets net.PacketConn, streams net.Listener, err error) {
	err = Do(path, func() error {
		u, err := net.ListenUDP("udp4", &net.UDPAddr{IP: api.NameServer.AsSlice()})
		if err != nil {
			return err
		}
		t, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: api.NameServer.AsSlice()})
		if err != nil {
			return errors.Join(err, u.Close())
		}
		packets, streams = u, t
		err = redirectDNS(u.LocalAddr().(*net.UDPAddr).AddrPort().Port(), t.Addr().(*net.TCPAddr).AddrPort().Port())
		if err != nil {
			packets.Close()
			streams.Close()
		}
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("open a name server in %s: %w", path, err)
	}
	return packets, streams, nil
}

// redirectDNS makes the sockets reachable at port 53 of api.NameServer, in the thread's own network
// namespace. Rules rewrite the port in each query and in each reply. They replace the rules for earlier
// sockets.
//
// Unlike NAT, this needs no connection tracking, which would cost time and memory for all connections
// of the task. If the task tracks connections itself, it sees the sockets' ports in both directions.
//
// While no name server runs, the kernel answers that the socket's port is closed. The client has sent its
// query to port 53, so it ignores this answer and repeats the query later.
//
// Newer kernels refuse rules that write into packets if the network namespace belongs to another user
// namespace, as with Docker's userns-remap. NAT is used there.
func redirectDNS(udp, tcp uint16) error {
	t := table(nftables.TableFamilyIPv4)
	output := func(name string, kind nftables.ChainType, priority *nftables.ChainPriority, rules ...rule) chain {
		return chain{nftables.Chain{Table: t, Name: name, Type: kind, Hooknum: nftables.ChainHookOutput, Priority: priority}, rules}
	}
	err := addChains(t, output("queries", nftables.ChainTypeFilter, nftables.ChainPriorityRaw,
		setPort(toServer, unix.IPPROTO_UDP, dnsPort, udp), setPort(toServer, unix.IPPROTO_TCP, dnsPort, tcp),
	), output("replies", nftables.ChainTypeFilter, nftables.ChainPriorityMangle,
		setPort(fromServer, unix.IPPROTO_UDP, udp, dnsPort), setPort(fromServer, unix.IPPROTO_TCP, tcp, dnsPort)))
	if errors.Is(err, unix.EPERM) {
		err = addChains(t, output("translated", nftables.ChainTypeNAT, nftables.ChainPriorityNATDest,
			translatePort(unix.IPPROTO_UDP, udp), translatePort(unix.IPPROTO_TCP, tcp)))
	}
	if err != nil {
		return fmt.Errorf("redirect port %d of %s: %w", dnsPort, api.NameServer, err)
	}
	return nil
}

// addChains adds chains to a table in the thread's own network namespace: all of them, or none after an
// error.
func addChains(t *nftables.Table, chains ...chain) error {
	conn := new(nftables.Conn)
	conn.AddTable(t)
	for _, c := range chains {
		addChain(conn, c)
	}
	return conn.Flush()
}

// direction has the offsets of the server's address in the IP header, and of its port in the headers
// of UDP and TCP.
type direction struct{ addr, port uint32 }

var fromServer, toServer = direction{12, 0}, direction{16, 2}

// setPort returns a rule that replaces a port. For queries by UDP: ip daddr NameServer udp dport FROM
// udp dport set TO.
func setPort(d direction, protocol byte, from, to uint16) rule {
	checksum := uint32(6) // offset in the header
	if protocol == unix.IPPROTO_TCP {
		checksum = 16
	}
	return rule{exprs: append(ofServer(d, protocol, from),
		&expr.Immediate{Register: 1, Data: binaryutil.BigEndian.PutUint16(to)},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader,
			Offset: d.port, Len: 2, CsumType: expr.CsumTypeInet, CsumOffset: checksum},
	)}
}

// translatePort returns a NAT rule. For UDP: ip daddr NameServer udp dport 53 dnat to NameServer:TO.
func translatePort(protocol byte, to uint16) rule {
	return rule{exprs: append(ofServer(toServer, protocol, dnsPort),
		&expr.Immediate{Register: 1, Data: api.NameServer.AsSlice()},
		&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(to)},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2},
	)}
}

// ofServer matches packets with the server's address and a port.
func ofServer(d direction, protocol byte, port uint16) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: d.addr, Len: 4},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: api.NameServer.AsSlice()},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{protocol}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: d.port, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.BigEndian.PutUint16(port)},
	}
}
