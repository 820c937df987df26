package dataplane

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

// meanings explains the drop reasons to users.
var meanings = map[string]string{
	"not-member":                 "a packet for the overlay from an address that is no node of the cluster",
	"malformed":                  "a member's packet to the VXLAN port that is truncated, or is no VXLAN",
	label.DropNotEncapsulated:    "from or to a task's address, from outside the cluster",
	"spoofed":                    "a task sent from an address that is not its own, or used a loopback address",
	"isolated":                   "from a task to one that shares no network with it",
	"internal":                   "to the outside, from a task on internal networks only",
	label.DropUnknownDestination: "from a task to an unused address of the pool",
	"no-backend":                 "from a task to a virtual IP without an available backend",
	"not-here":                   "to a task that is not on this node, or not any more",
	"unsupported":                "from a task: a protocol or IP option that tasks cannot use",
	"fragment":                   "a fragment of a datagram whose first fragment was not seen",
	"fragment-order":             "a datagram whose fragments came out of order, and so went to different receivers",
	"collision":                  "a flow whose client port collides with others, and no other port was free",
	"no-route":                   "this node has no route to the other node or client",
	"rewrite":                    "the kernel could not resize the packet (out of memory?)",
	"moving":                     "from a task, possibly a reply, while flows are copied to maps of another version: it is sent again",
	"in-clear":                   "VXLAN that was not encrypted, to a task on an encrypted network or from a node that must encrypt",
	"not-encrypted":              "must be encrypted between nodes, and this node or the other cannot encrypt (see orch doctor)",
	"forged":                     "VXLAN from a task to a node: only nodes may send it",
	"multicast":                  "multicast or broadcast from a task: networks do not carry them; list the peers by name (tasks.NAME)",
	"blocked":                    "from a blocked address to a published port",
	"not-allowed":                "from or to a client that a published port does not allow",
	"over-limit":                 "a new connection beyond a client's limit",
	"not-in-reach":               "from a task to a destination that its x-orch.reach does not list",
	"link-local":                 "from a deployer's task to a link-local address or a metadata service: an admin can run orch user update NAME --grant-add link-local",
	"too-big":                    "too big for the tunnel, and the sender cannot be told (see orch doctor)",
}

// Drops lists all drop reasons, the most frequent first.
func (d *Dataplane) Drops() ([]api.NetDrop, error) {
	return inspect(d, func(v *view) ([]api.NetDrop, error) {
		verdicts, err := readVerdicts(d.spec, v.maps[bpf.OrchMapVerdicts])
		if err != nil {
			return nil, err
		}
		var list []api.NetDrop
		for _, r := range verdicts {
			if !r.isDrop {
				continue
			}
			drop := api.NetDrop{Reason: r.name, Meaning: meanings[r.name], Packets: r.Packets, Bytes: r.Bytes}
			if r.Packets > 0 {
				if drop.Last, err = v.lastExample(r.id); err != nil {
					return nil, err
				}
			}
			list = append(list, drop)
		}
		slices.SortFunc(list, func(a, b api.NetDrop) int {
			return cmp.Or(cmp.Compare(b.Packets, a.Packets), cmp.Compare(a.Reason, b.Reason))
		})
		return list, nil
	})
}

// lastExample returns the newest packet that a CPU has saved for a verdict.
func (v *view) lastExample(verdict uint32) (*api.NetExample, error) {
	examples, err := perCPU[bpf.OrchExample](v.maps[bpf.OrchMapExamples], verdict)
	if err != nil {
		return nil, err
	}
	last := slices.MaxFunc(examples, func(a, b bpf.OrchExample) int { return cmp.Compare(a.When, b.When) })
	if last.When == 0 {
		return nil, nil
	}
	now, err := sinceBoot()
	if err != nil {
		return nil, err
	}
	e := &api.NetExample{
		Ago:         now - time.Duration(last.When),
		Source:      netip.AddrPortFrom(addrOf6(last.Saddr), be16(last.Sport)),
		Destination: netip.AddrPortFrom(addrOf6(last.Daddr), be16(last.Dport)),
		Protocol:    protocolName(last.Proto),
		Device:      fmt.Sprint("#", last.Ifindex),
		Length:      int(last.Len),
	}
	if dev, err := net.InterfaceByIndex(int(last.Ifindex)); err == nil {
		e.Device = dev.Name
	}
	return e, nil
}

func protocolName(n uint8) string {
	switch n {
	case unix.IPPROTO_TCP:
		return "tcp"
	case unix.IPPROTO_UDP:
		return "udp"
	case unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6:
		return "icmp"
	}
	return fmt.Sprint("protocol ", n)
}

// verdict is a verdict of verdict.h with its counter.
type verdict struct {
	id     uint32
	name   string // DROP_NOT_MEMBER is "not-member"
	isDrop bool
	Counter
}

// readVerdicts reads all counters. The names are in the type information of the C code.
func readVerdicts(spec *ebpf.CollectionSpec, counters *ebpf.Map) ([]verdict, error) {
	var names *btf.Enum
	if err := spec.Types.TypeByName("verdict", &names); err != nil {
		return nil, fmt.Errorf("read the verdicts' names: %w", err)
	}
	var list []verdict
	for _, n := range names.Values {
		if n.Name == "VERDICT_NONE" || n.Name == "VERDICTS" {
			continue
		}
		name, isDrop := strings.CutPrefix(n.Name, "DROP_")
		r := verdict{id: uint32(n.Value), name: strings.ToLower(strings.ReplaceAll(name, "_", "-")), isDrop: isDrop}
		values, err := perCPU[bpf.OrchCounter](counters, r.id)
		if err != nil {
			return nil, err
		}
		for _, c := range values {
			r.Packets += c.Packets
			r.Bytes += c.Bytes
		}
		list = append(list, r)
	}
	return list, nil
}
