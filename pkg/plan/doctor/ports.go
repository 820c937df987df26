package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// ports checks the ports that daemons use to reach each other.
func ports(f *node) []Finding {
	var good []string
	var out []Finding
	for _, p := range f.Peers {
		before := len(out)
		if unreachable(p) {
			out = append(out, bad(Fail, f.adviceOnUnreachable(p), "%s (%s) answers on no port: %s", p.Hostname, p.Addr, p.APIError))
			continue
		}
		for _, port := range []struct {
			number   uint16
			protocol string
			what     string
			problem  string
		}{
			{p.APIPort, "tcp", "the API and Raft", p.APIError},
			{p.GossipPort, "tcp", "gossip", p.GossipTCPError},
			{p.GossipPort, "udp", "gossip", p.GossipUDPError},
		} {
			if port.problem != "" {
				do := fmt.Sprintf("`systemctl start orch` on %s, and allow %d/%s in the firewalls between the nodes; `orch doctor --all=false` on %[1]s has the command if its own firewall is closed", p.Hostname, port.number, port.protocol)
				out = append(out, bad(Fail, do, "%s does not answer on %d/%s (%s): %s", p.Hostname, port.number, port.protocol, port.what, port.problem))
			}
		}
		if len(out) == before {
			good = append(good, p.Hostname)
		}
	}
	if len(good) > 0 {
		out = append(out, ok("API and gossip of %s answer", strings.Join(good, ", ")))
	}
	return out
}

// aliveNodes returns the nodes that have answered the manager, or whose API another node reaches.
func aliveNodes(answers *api.Answers[api.NodeFacts]) map[api.NodeID]bool {
	alive := make(map[api.NodeID]bool)
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			continue
		}
		alive[a.Node] = true
		for _, p := range a.Answer.Peers {
			alive[p.Node] = alive[p.Node] || p.APIError == ""
		}
	}
	return alive
}

// oneWayNodes returns the nodes that report to the leader, although no node reaches them. alive is from aliveNodes.
func oneWayNodes(answers *api.Answers[api.NodeFacts], alive map[api.NodeID]bool) map[api.NodeID]bool {
	oneWay := make(map[api.NodeID]bool)
	for _, a := range answers.Nodes {
		if a.Answer == nil || a.Answer.NoLeader { // without a leader, a lost node stays ready
			continue
		}
		for _, p := range a.Answer.Peers {
			if p.Ready && unreachable(p) && !alive[p.Node] {
				oneWay[p.Node] = true
			}
		}
	}
	return oneWay
}

// adviceOnOneWay is for a node of oneWayNodes. A machine that has just failed is among them until its lease ends.
func adviceOnOneWay(name string, addr netip.Addr) string {
	return fmt.Sprintf("%s has recently reported to the leader. If it stays ready, then a firewall blocks it, or other nodes cannot reach its address %s, as with a NAT card. "+
		"To change the address, put `--advertise-addr ADDRESS` into ORCH_OPTS in /etc/default/orch on %[1]s, and run `systemctl restart orch` there", name, addr)
}

// statelessNodes returns the nodes that know no other node, because they have reached no leader since their start.
func statelessNodes(answers *api.Answers[api.NodeFacts]) map[api.NodeID]bool {
	stateless := make(map[api.NodeID]bool)
	for _, a := range answers.Nodes {
		stateless[a.Node] = a.Answer != nil && a.Answer.Refused == "" && len(a.Answer.Peers) == 0
	}
	return stateless
}

// isLeaderless reports whether no node that has answered knows a leader.
func isLeaderless(answers *api.Answers[api.NodeFacts]) bool {
	return !slices.ContainsFunc(answers.Nodes, func(a api.Answer[api.NodeFacts]) bool { return a.Answer != nil && !a.Answer.NoLeader })
}

// adviceOnUnreachable never calls a node lost that the cluster still hears: only one link is broken then.
func (f *node) adviceOnUnreachable(p api.PeerFacts) string {
	if f.alive[p.Node] {
		return fmt.Sprintf("%s runs, and other nodes reach it: repair the network between %s and %[1]s (`ping %[3]s`)", p.Hostname, f.name, shell.Word(p.Addr.String()))
	}
	if f.oneWay[p.Node] {
		return adviceOnOneWay(p.Hostname, p.Addr)
	}
	repair := fmt.Sprintf("start the machine, or repair the network to it (`ping %s`)", shell.Word(p.Addr.String()))
	if f.leaderless { // no node can be removed
		return repair + "; if it is lost for good, restore the quorum first"
	}
	ref := p.Hostname
	if f.namesakes[p.Node] {
		ref = string(p.Node)
	}
	return repair + "; if it is lost for good, `orch node rm " + shell.Word(ref) + "`"
}

// unreachable reports whether a node answers on no port. That is one fault, not one for each
// port.
func unreachable(p api.PeerFacts) bool {
	return p.APIError != "" && p.GossipTCPError != "" && p.GossipUDPError != "" && p.Overlay.Largest == 0
}

// overlay checks whether the other nodes' data planes answer VXLAN probes.
func overlay(f *node) []Finding {
	port := cmp.Or(f.VXLANPort, api.OverlayPort)
	var good []string
	var out []Finding
	for _, p := range f.Peers {
		if p.Overlay.Largest > 0 {
			good = append(good, p.Hostname)
		}
		if p.Overlay.Largest > 0 || unreachable(p) {
			continue
		}
		if f.stateless[p.Node] {
			out = append(out, bad(Fail, "it gets its plan from a leader: `orch top` says whether there is one",
				"the data plane of %s does not answer, and %[1]s has had no network plan since its start", p.Hostname))
			continue
		}
		found := fmt.Sprintf("the data plane of %s does not answer on %d/udp (VXLAN)", p.Hostname, port)
		if p.OverlayError != "" {
			found += ": " + p.OverlayError
		}
		out = append(out, bad(Fail, fmt.Sprintf("allow %d/udp in both directions between %s (%s) and this node; `orch doctor --all=false` on each has the command if its own firewall is closed", port, p.Hostname, p.Addr), "%s", found))
	}
	if len(good) > 0 {
		out = append(out, ok("the data planes of %s answer on %d/udp", strings.Join(good, ", "), port))
	}
	return out
}

// reservedPorts finds published ports that the kernel may assign to the node's own outgoing
// connections. The data plane would take the replies for clients' packets. The daemon normally
// reserves these ports.
func reservedPorts(f *node) []Finding {
	var clash []string
	for _, port := range f.Published {
		in := func(r [2]uint16) bool { return port >= r[0] && port <= r[1] }
		if in(f.Ephemeral) && !slices.ContainsFunc(f.Reserved, in) {
			clash = append(clash, fmt.Sprint(port))
		}
	}
	if len(clash) == 0 {
		return []Finding{ok("the kernel assigns no published port to outgoing connections (%d to %d)", f.Ephemeral[0], f.Ephemeral[1])}
	}
	list := strings.Join(clash, ",")
	return []Finding{bad(Warn, "`sysctl -w net.ipv4.ip_local_reserved_ports="+shell.Word(list)+"`, together with the ports that are already there; the daemon's log says why it did not do this",
		"the kernel may use %s for the node's own outgoing connections, which the data plane then confuses with clients'", list)}
}
