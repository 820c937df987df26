package doctor

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/base/shell"
)

// directReturn checks whether the network delivers packets that a node sends with another
// node's address, as direct server return does. The other nodes sent such packets to this
// one. Without a service that uses direct return, a loss is no fault.
func directReturn(f *node) []Finding {
	used := "no service uses it"
	if len(f.DSR) > 0 {
		used = "used by " + enumerate(f.DSR)
	}
	var passes, lost, older []string
	for _, p := range f.Peers {
		switch {
		case p.DSR.As == "" || p.Overlay.Largest == 0: // reported by overlay
		case p.DSR.Arrived:
			passes = append(passes, p.Hostname)
		case p.DSR.Source.IsValid():
			older = append(older, p.Hostname)
		default:
			lost = append(lost, fmt.Sprintf("%s with the address of %s", p.Hostname, p.DSR.As))
		}
	}
	var out []Finding
	if len(lost) > 0 {
		found := fmt.Sprintf("packets from %s do not arrive here, although packets with the sender's own address do; %s", enumerate(lost), used)
		if len(f.DSR) == 0 {
			out = append(out, ok("would not work: %s", found))
		} else {
			out = append(out, bad(Fail, whatLosesSources(f), "%s", found))
		}
	}
	if len(older) > 0 {
		out = append(out, ok("not tested from %s: an older orch runs there; %s", enumerate(older), used))
	}
	if len(passes) > 0 {
		out = append(out, ok("packets from %s with another node's address arrive here; %s", enumerate(passes), used))
	}
	if len(out) == 0 {
		out = append(out, ok("not tested: the test needs two other nodes that answer; %s", used))
	}
	return out
}

// whatLosesSources lists likely causes, and how to avoid direct return.
func whatLosesSources(f *node) string {
	own := ""
	if f.StrictSource {
		own = fmt.Sprintf("this node itself drops such packets: `sysctl -w net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.%s.rp_filter=2`, and check again; or ", shell.Word(f.Uplink))
	}
	return own + "let the network between these nodes pass such packets (source guards of switches and clouds, rp_filter of routers, stateful firewalls), " +
		"or use the tunnel for replies: `orch cluster update --return tunnel`, x-orch: {return: tunnel}"
}
