package netdev

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const forwardChain = "forward"

// members returns the set with the addresses of the cluster's nodes.
func members() *nftables.Set {
	return &nftables.Set{Table: table(nftables.TableFamilyIPv4), Name: "members", KeyType: nftables.TypeIPAddr}
}

// membersAtOnce limits the members in one message to the kernel. If there are more, the set is
// incomplete for a moment.
const membersAtOnce = 1000

// GuardMembers drops VXLAN packets to the cluster's nodes, except those of the eBPF programs
// and of root. The other nodes would accept them as this node's. If the rules cannot be set,
// the next Repair tries again.
func (l *Links) GuardMembers(nodes []netip.Addr) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.members != nil && slices.Equal(nodes, l.members) {
		return nil
	}
	l.members = nodes
	err := setMembers(nodes)
	if errors.Is(err, unix.ENOENT) {
		err = errors.Join(l.setTables(), setMembers(nodes))
	}
	return err
}

func setMembers(nodes []netip.Addr) error {
	conn := new(nftables.Conn)
	conn.FlushSet(members())
	for part := range slices.Chunk(nodes, membersAtOnce) {
		elements := make([]nftables.SetElement, len(part))
		for i, addr := range part {
			elements[i].Key = addr.AsSlice()
		}
		if err := conn.SetAddElements(members(), elements); err != nil {
			return err
		}
		if err := conn.Flush(); err != nil {
			return err
		}
	}
	return conn.Flush()
}

// notRoot is: meta skuid != 0. Root could send raw packets anyway, and `orch doctor` sends VXLAN
// to test whether the other nodes' programs answer.
func notRoot() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeySKUID, Register: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(0)},
	}
}

// foreignOverlay is: udp dport PORT ip daddr @members counter drop.
//
// Nodes accept VXLAN from each other's addresses. Packets of other processes on this node, and of
// containers that its engine masquerades, have such an address. The eBPF programs' packets pass
// neither the output nor the forward hook.
func foreignOverlay(s side) rule {
	return rule{reason: "foreign-overlay", exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_UDP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.BigEndian.PutUint16(s.overlay)},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: s.destination, Len: 4},
		&expr.Lookup{SourceRegister: 1, SetName: members().Name},
		&expr.Counter{},
		&expr.Verdict{Kind: expr.VerdictDrop},
	}}
}

// beforeFilter is the priority just before other firewalls, which then neither count nor log
// what our rules drop.
var beforeFilter = nftables.ChainPriorityRef(*nftables.ChainPriorityFilter - 1)

// uninvited is: oifname "orc*" daddr POOL ct state not established, related counter drop.
//
// The kernel would forward packets from any device to a task, and only the uplink has an eBPF
// program that drops them. Only replies to tasks' connections to the outside have to pass. Packets
// of other tasks and of clients do not reach this hook, because the eBPF programs deliver them.
func uninvited(s side) rule {
	state := func(bits uint32) []byte { return binaryutil.NativeEndian.PutUint32(bits) }
	return rule{reason: "uninvited", exprs: append(toTasks(s),
		&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
		&expr.Bitwise{
			SourceRegister: 1, DestRegister: 1, Len: 4,
			Mask: state(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED),
			Xor:  state(0),
		},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: state(0)},
		&expr.Counter{},
		&expr.Verdict{Kind: expr.VerdictDrop},
	)}
}
