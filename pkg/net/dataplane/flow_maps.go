package dataplane

import (
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// flowMaps names the maps that have the entries of one protocol and age: see flow_maps.h.
type flowMaps struct{ flows, flows6, sessions, sessions6 string }

var (
	briefMaps      = flowMaps{bpf.OrchMapBriefFlows, bpf.OrchMapBriefFlows6, bpf.OrchMapBriefSessions, bpf.OrchMapBriefSessions6}
	lastingMaps    = flowMaps{bpf.OrchMapFlows, bpf.OrchMapFlows6, bpf.OrchMapSessions, bpf.OrchMapSessions6}
	udpBriefMaps   = flowMaps{bpf.OrchMapUdpBriefFlows, bpf.OrchMapUdpBriefFlows6, bpf.OrchMapUdpBriefSessions, bpf.OrchMapUdpBriefSessions6}
	udpLastingMaps = flowMaps{bpf.OrchMapUdpFlows, bpf.OrchMapUdpFlows6, bpf.OrchMapUdpSessions, bpf.OrchMapUdpSessions6}
)

func (f flowMaps) names() []string { return []string{f.flows, f.flows6, f.sessions, f.sessions6} }

// flowsOf returns the name of the map with the flows of an address's family.
func (f flowMaps) flowsOf(addr netip.Addr) string {
	if addr.Is4() {
		return f.flows
	}
	return f.flows6
}

// allFlowMaps has the names of all maps of flows and sessions. New entries come before established ones.
// Entries move in this order, so a walk may visit an entry twice, but does not miss it.
var allFlowMaps = []flowMaps{briefMaps, lastingMaps, udpBriefMaps, udpLastingMaps}

// flowsFor returns the two maps with the flows of a protocol, in the family of addr.
func flowsFor(maps map[string]*ebpf.Map, proto uint8, addr netip.Addr) (lasting, brief *ebpf.Map) {
	if proto == unix.IPPROTO_UDP {
		return maps[udpLastingMaps.flowsOf(addr)], maps[udpBriefMaps.flowsOf(addr)]
	}
	return maps[lastingMaps.flowsOf(addr)], maps[briefMaps.flowsOf(addr)]
}
