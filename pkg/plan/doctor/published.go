package doctor

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// hiddenListeners reports the node's own processes that listen on a published port. A deploy refuses such a port, but it
// cannot see a node that is away, or a process that starts while the daemon is away.
func hiddenListeners(f *node) (out []Finding) {
	for _, h := range f.Hidden {
		ss, listener := "ss -ltnp", h.Addr.String()
		if h.Protocol == api.UDP {
			ss, listener = "ss -lunp", listener+"/udp"
		}
		result := "but %s publishes that port and gets its clients"
		if h.KeepsClients {
			result = "so %s does not answer on that port of this node"
		}
		do := fmt.Sprintf("publish another port for %s, or stop or move the process; `%s sport = :%d` on %s names it", h.Service, ss, h.Addr.Port(), f.name)
		out = append(out, bad(Warn, do, "a process of this node listens on %s, %s", listener, fmt.Sprintf(result, h.Service)))
	}
	return out
}

// minMTU6 is the smallest MTU of an uplink with which tasks get IPv6.
const minMTU6 = 1280 + api.OverlayOverhead

// ipv6 reports the node's tasks that cannot answer the IPv6 clients that the cluster sends them.
func ipv6(f *node) []Finding {
	if len(f.IPv6.Lacking) == 0 || len(f.ipv6Nodes) == 0 {
		return nil
	}
	why, first := "they started while this node could give them none", ""
	switch {
	case f.IPv6.Off:
		why = "IPv6 is turned off on this node"
		first = fmt.Sprintf("on %s, `sysctl -w net.ipv6.conf.all.disable_ipv6=0`, and remove disable_ipv6 from /etc/sysctl.conf and /etc/sysctl.d "+
			"(if the kernel's command line has ipv6.disable=1, remove that and reboot); then ", f.name)
	case f.UplinkMTU < minMTU6:
		why = fmt.Sprintf("the MTU of %s is below %d", f.Uplink, minMTU6)
		first = fmt.Sprintf("raise the MTU of the network between the nodes to %d or more; then ", minMTU6)
	}
	do := fmt.Sprintf("%s`orch restart %s`. Or close their ports to IPv6 with `x-orch: {allow: [0.0.0.0/0]}`", first, shell.Words(f.IPv6.Lacking))
	return []Finding{bad(Warn, do, "IPv6 clients of %s time out when they are sent to %s: these tasks have no IPv6 address, because %s",
		enumerate(f.ipv6Nodes), enumerate(f.IPv6.Lacking), why)}
}

// ipv6Nodes returns the names of the nodes at which IPv6 clients can arrive.
func ipv6Nodes(answers *api.Answers[api.NodeFacts]) (names []string) {
	for _, a := range answers.Nodes {
		if a.Answer != nil && a.Answer.IPv6.Clients {
			names = append(names, a.Hostname)
		}
	}
	return names
}
