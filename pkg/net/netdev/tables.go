package netdev

import (
	"errors"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// tableName is our nftables table, one for each address family.
const tableName = "orch"

// side is what the rules need to know about an address family. Source and destination are
// offsets in the IP header.
type side struct {
	family              nftables.TableFamily
	pool                netip.Prefix
	source, destination uint32
	overlay             uint16 // UDP port; IPv4 only
}

// sides returns the address families that tasks use.
func (l *Links) sides() []side {
	all := []side{{nftables.TableFamilyIPv4, l.cfg.Pool, 12, 16, l.cfg.OverlayPort}}
	if l.hasIPv6() {
		all = append(all, side{nftables.TableFamilyIPv6, l.cfg.Pool6, 8, 24, 0})
	}
	return all
}

func table(family nftables.TableFamily) *nftables.Table {
	return &nftables.Table{Name: tableName, Family: family}
}

// chain is one of our chains with its rules.
type chain struct {
	nftables.Chain
	rules []rule
}

// rule has a reason if it drops packets. The reason is the rule's comment, and the name of its
// counter.
type rule struct {
	exprs  []expr.Any
	reason string
}

// chains returns our rules. Packets from tasks to the outside get the node's address. From the
// outside only replies pass. VXLAN to other nodes only passes from the eBPF programs.
func chains(s side) []chain {
	t := table(s.family)
	forward := chain{Chain: nftables.Chain{Table: t, Name: forwardChain, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: beforeFilter}, rules: []rule{uninvited(s)}}
	postrouting := chain{Chain: nftables.Chain{Table: t, Name: "postrouting", Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource}, rules: []rule{{exprs: outbound(s)}}}
	if s.family != nftables.TableFamilyIPv4 { // VXLAN between nodes is IPv4
		return []chain{postrouting, forward}
	}
	forward.rules = []rule{foreignOverlay(s), uninvited(s)}
	fromProcesses := foreignOverlay(s)
	fromProcesses.exprs = append(notRoot(), fromProcesses.exprs...)
	output := chain{Chain: nftables.Chain{Table: t, Name: "output", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: beforeFilter}, rules: []rule{fromProcesses}}
	return []chain{output, postrouting, forward}
}

// setTables replaces our rules in one transaction, and creates the set of members. Connections
// keep their translated addresses.
func (l *Links) setTables() error {
	conn := new(nftables.Conn)
	for _, s := range l.sides() {
		conn.AddTable(table(s.family))
		if s.family == nftables.TableFamilyIPv4 {
			if err := conn.AddSet(members(), nil); err != nil {
				return err
			}
		}
		for _, c := range chains(s) {
			addChain(conn, c)
		}
	}
	return conn.Flush()
}

// addChain adds a chain, or replaces its rules.
func addChain(conn *nftables.Conn, c chain) {
	made := conn.AddChain(&c.Chain)
	conn.FlushChain(made)
	for _, r := range c.rules {
		conn.AddRule(&nftables.Rule{Table: c.Table, Chain: made, Exprs: r.exprs, UserData: comment(r.reason)})
	}
}

// outbound is: iifname "orc*" saddr POOL masquerade.
//
// It applies to all outgoing devices, because no other machine has a route to a task. The incoming
// device is known after routing since Linux 5.5.
func outbound(s side) []expr.Any { return append(fromTasks(s), &expr.Masq{}) }

// fromTasks is: iifname "orc*" saddr POOL. The pool alone would also match other machines that
// have addresses in it, and the name alone other devices.
func fromTasks(s side) []expr.Any {
	return append(taskDevices(expr.MetaKeyIIFNAME), inPrefix(s.source, s.pool)...)
}

// toTasks is: oifname "orc*" daddr POOL.
func toTasks(s side) []expr.Any {
	return append(taskDevices(expr.MetaKeyOIFNAME), inPrefix(s.destination, s.pool)...)
}

// taskDevices compares the beginning of a device's name.
func taskDevices(name expr.MetaKey) []expr.Any {
	return []expr.Any{&expr.Meta{Key: name, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(devicePrefix)}}
}

// inPrefix compares the prefix of the address at offset in the IP header.
func inPrefix(offset uint32, prefix netip.Prefix) []expr.Any {
	bits := prefix.Addr().BitLen()
	length := uint32(bits / 8)
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: length},
		&expr.Bitwise{
			SourceRegister: 1, DestRegister: 1, Len: length,
			Mask: net.CIDRMask(prefix.Bits(), bits),
			Xor:  make([]byte, length),
		},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: prefix.Masked().Addr().AsSlice()},
	}
}

func removeTables() error {
	var errs []error
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
		conn := new(nftables.Conn)
		conn.DelTable(table(family))
		if err := conn.Flush(); !errors.Is(err, unix.ENOENT) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
