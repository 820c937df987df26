package firewall

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// tableName is our nftables table, which exists only during a test.
const tableName = "orch-test"

// first is the name of our chain where the trace begins.
const first = "prerouting"

// tracer follows one packet at a time through all nftables chains of the network namespace.
type tracer struct{ socket *nl.NetlinkSocket }

func newTracer() (*tracer, error) {
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTRACE)
	if err != nil {
		return nil, err
	}
	timeout := unix.NsecToTimeval(patience.Nanoseconds())
	if err := socket.SetReceiveTimeout(&timeout); err != nil {
		socket.Close()
		return nil, err
	}
	return &tracer{socket: socket}, nil
}

func (t *tracer) close() {
	t.socket.Close()
	_ = removeTable()
}

func removeTable() error {
	conn := new(nftables.Conn)
	conn.DelTable(&nftables.Table{Name: tableName, Family: nftables.TableFamilyIPv4})
	if err := conn.Flush(); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// expect replaces our rules by those for one packet:
//
//	prerouting, first: trace the packet, and drop the one that follows it
//	input and forward, last: drop the packet, since it has passed all other rules
//	output, first: drop the answer of a rule that rejects the packet
func (t *tracer) expect(p Packet, port uint16) error {
	if err := removeTable(); err != nil {
		return err
	}
	conn := new(nftables.Conn)
	table := conn.AddTable(&nftables.Table{Name: tableName, Family: nftables.TableFamilyIPv4})
	// At the very last priority, the kernel confirms the connection in its tracking table. Drop the
	// packet before that.
	last := nftables.ChainPriorityRef(math.MaxInt32 - 1)
	for _, c := range []struct {
		name  string
		hook  *nftables.ChainHook
		at    *nftables.ChainPriority
		rules [][]expr.Any
	}{
		{first, nftables.ChainHookPrerouting, nftables.ChainPriorityFirst, [][]expr.Any{
			append(is(p, port), trace()...), append(append(is(p, port), isFollower()...), drop()...)}},
		{"input", nftables.ChainHookInput, last, [][]expr.Any{append(is(p, port), drop()...)}},
		{"forward", nftables.ChainHookForward, last, [][]expr.Any{append(is(p, port), drop()...)}},
		{"output", nftables.ChainHookOutput, nftables.ChainPriorityFirst, [][]expr.Any{
			append(isReset(p, port), drop()...), append(isError(p, port), drop()...)}},
	} {
		chain := conn.AddChain(&nftables.Chain{Name: c.name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: c.hook, Priority: c.at})
		for _, exprs := range c.rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		}
	}
	return conn.Flush()
}

func trace() []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: []byte{1}},
		&expr.Meta{Key: expr.MetaKeyNFTRACE, Register: 1, SourceRegister: true},
	}
}

func drop() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}} }

// Offsets in the IPv4 header, and in a transport header after that.
const (
	atID, atProtocol, atSource, atDestination = 4, 9, 12, 16
	atSourcePort, atDestinationPort           = 0, 2
	// An ICMP error quotes the packet's IP header, after 8 bytes of its own.
	atQuotedSourcePort = 8 + 20 + atSourcePort
)

func equals(base expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(data))}, //nolint:gosec // a few bytes
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data},
	}
}

// belongs matches packets of a protocol that have p.From and a port at these offsets.
func belongs(protocol byte, addrAt uint32, p Packet, portAt uint32, port uint16) []expr.Any {
	match := equals(expr.PayloadBaseNetworkHeader, atProtocol, []byte{protocol})
	match = append(match, equals(expr.PayloadBaseNetworkHeader, addrAt, p.From.AsSlice())...)
	return append(match, equals(expr.PayloadBaseTransportHeader, portAt, binaryutil.BigEndian.PutUint16(port))...)
}

func is(p Packet, port uint16) []expr.Any {
	protocol := byte(unix.IPPROTO_UDP)
	if p.Protocol == "tcp" {
		protocol = unix.IPPROTO_TCP
	}
	return belongs(protocol, atSource, p, atSourcePort, port)
}

// isFollower matches the ID in the IP header.
func isFollower() []expr.Any {
	return equals(expr.PayloadBaseNetworkHeader, atID, binaryutil.BigEndian.PutUint16(follower))
}

func isReset(p Packet, port uint16) []expr.Any {
	return belongs(unix.IPPROTO_TCP, atDestination, p, atDestinationPort, port)
}

func isError(p Packet, port uint16) []expr.Any {
	return belongs(unix.IPPROTO_ICMP, atDestination, p, atQuotedSourcePort, port)
}

// event is one report: what a rule or a chain's policy did with a packet.
type event struct {
	family       nftables.TableFamily
	table, chain string
	rule         uint64 // its handle; 0: the chain's policy
	packet       uint32
	dropped      bool
}

// errSilent means that the packet did not arrive, but the kernel reported no nftables rule that dropped
// it.
var errSilent = errors.New("the kernel reports no rule")

// end returns the event that ended the expected packet. It reads until the follower's event.
func (t *tracer) end() (end event, err error) {
	err = errSilent
	packet := uint32(0) // the kernel's number
	for {
		messages, _, failed := t.socket.Receive()
		if errors.Is(failed, unix.ENOBUFS) {
			continue
		}
		if failed != nil {
			return end, fmt.Errorf("wait for the kernel's report: %w", failed)
		}
		for _, m := range messages {
			e, failed := parseEvent(m)
			switch {
			case failed != nil:
			case e.table == tableName && e.chain == first && e.dropped:
				return end, err
			case e.table == tableName && e.chain == first:
				packet = cmp.Or(packet, e.packet)
			case e.dropped && e.packet == packet:
				end, err = e, nil
			}
		}
	}
}

func parseEvent(m syscall.NetlinkMessage) (e event, err error) {
	const header = 4 // struct nfgenmsg: family, version, resource
	if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_TRACE || len(m.Data) < header {
		return e, fmt.Errorf("message type %#x is no trace", m.Header.Type)
	}
	e.family = nftables.TableFamily(m.Data[0])
	attrs, err := nl.ParseRouteAttr(m.Data[header:])
	if err != nil {
		return e, err
	}
	for _, a := range attrs {
		switch a.Attr.Type &^ unix.NLA_F_NESTED {
		case unix.NFTA_TRACE_TABLE:
			e.table = unix.ByteSliceToString(a.Value)
		case unix.NFTA_TRACE_CHAIN:
			e.chain = unix.ByteSliceToString(a.Value)
		case unix.NFTA_TRACE_RULE_HANDLE:
			e.rule = binary.BigEndian.Uint64(a.Value)
		case unix.NFTA_TRACE_ID:
			e.packet = binary.BigEndian.Uint32(a.Value)
		case unix.NFTA_TRACE_POLICY:
			e.dropped = e.dropped || binary.BigEndian.Uint32(a.Value) == 0 // NF_DROP
		case unix.NFTA_TRACE_VERDICT:
			verdict, err := nl.ParseRouteAttr(a.Value)
			if err != nil {
				return e, err
			}
			for _, v := range verdict {
				if v.Attr.Type == unix.NFTA_VERDICT_CODE {
					e.dropped = e.dropped || binary.BigEndian.Uint32(v.Value) == 0
				}
			}
		}
	}
	return e, nil
}
