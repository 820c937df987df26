package doctor

import (
	"github.com/orch-dev/orch/pkg/base/shell"
)

// unmergedCost is measured in docs/maintainers/benchmarks.md.
const unmergedCost = "a large transfer from another node costs about twice the CPU time, and may reach half the rate"

// merging reports whether the kernel merges the packets of streams before the programs handle them.
func merging(f *node) []Finding {
	if f.Merging == nil {
		return nil
	}
	var out []Finding
	if why := f.Merging.DeviceError; why != "" {
		out = append(out, bad(Warn, "`modprobe -a vxlan sch_ingress cls_bpf`, or stop the program that has the port (`ss -ulpn`); orch tries again within a minute",
			"the kernel does not merge packets inside VXLAN (%s): %s", why, unmergedCost))
	}
	for _, card := range f.Merging.Cards {
		fix := "`ethtool -K " + shell.Word(card.Name) + " gro on`"
		if card.Driver == "veth" {
			fix += ", and `ethtool -K DEVICE tso off` for the veth's other end, on the container's host"
		}
		switch {
		case card.Driver == "tun": // of a VPN program; nothing helps
			out = append(out, ok("%s is a tun device, which does not merge packets: %s", card.Name, unmergedCost))
		case !card.GRO:
			out = append(out, bad(Warn, fix, "%s does not merge packets, because its receive offload (GRO) is off: %s", card.Name, unmergedCost))
		case card.MergesDatagrams: // the programs cannot fragment them
			out = append(out, bad(Warn, "if clients send such datagrams: `ethtool -K "+shell.Word(card.Name)+" rx-udp-gro-forwarding off rx-gro-list off`",
				"%s merges UDP datagrams: bursts of datagrams above the tasks' MTU do not reach the tasks of other nodes", card.Name))
		}
	}
	if out == nil {
		return []Finding{ok("%s merges the packets of streams from other nodes", f.Uplink)}
	}
	return out
}
