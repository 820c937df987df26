package dataplane

import (
	"errors"
	"fmt"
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

// separatesUDP reports whether UDP has its own maps. Tests also load the programs of earlier releases, where it has not.
func separatesUDP(maps map[string]*ebpf.Map) bool { return maps[bpf.OrchMapUdpFlows] != nil }

// flowMapsIn returns the names of all maps of flows and sessions. New entries come before established ones.
// Entries move in this order, so a walk may visit an entry twice, but does not miss it.
func flowMapsIn(maps map[string]*ebpf.Map) []flowMaps {
	if !separatesUDP(maps) {
		return []flowMaps{briefMaps, lastingMaps}
	}
	return []flowMaps{briefMaps, lastingMaps, udpBriefMaps, udpLastingMaps}
}

// flowsFor returns the two maps with the flows of a protocol, in the family of addr.
func flowsFor(maps map[string]*ebpf.Map, proto uint8, addr netip.Addr) (lasting, brief *ebpf.Map) {
	if proto == unix.IPPROTO_UDP && separatesUDP(maps) {
		return maps[udpLastingMaps.flowsOf(addr)], maps[udpBriefMaps.flowsOf(addr)]
	}
	return maps[lastingMaps.flowsOf(addr)], maps[briefMaps.flowsOf(addr)]
}

// adoptDatagrams copies the UDP entries that an earlier release has put into the maps of TCP. It runs before and
// after the programs are switched. The second run also deletes the originals.
func (d *Dataplane) adoptDatagrams(switched bool) error {
	if !separatesUDP(d.maps) {
		return nil
	}
	var err error
	for _, move := range []struct{ from, to flowMaps }{{briefMaps, udpBriefMaps}, {lastingMaps, udpLastingMaps}} {
		from, to := move.from, move.to
		err = errors.Join(err,
			adoptFrom[bpf.OrchFlow](d.maps, from.flows, to.flows, switched, func(k bpf.OrchFlowKey) uint8 { return k.Proto }),
			adoptFrom[bpf.OrchFlow](d.maps, from.flows6, to.flows6, switched, func(k bpf.OrchFlow6Key) uint8 { return k.K.Proto }),
			adoptFrom[bpf.OrchSession](d.maps, from.sessions, to.sessions, switched, func(k bpf.OrchSessionKey) uint8 { return k.Proto }),
			adoptFrom[bpf.OrchSession6](d.maps, from.sessions6, to.sessions6, switched, func(k bpf.OrchSession6Key) uint8 { return k.K.Proto }))
	}
	return err
}

// adoptFrom is adoptDatagrams for one map. An entry that does not fit is lost; the client's next datagram creates
// another one.
func adoptFrom[V any, K comparable](maps map[string]*ebpf.Map, from, to string, remove bool, protoOf func(K) uint8) error {
	var failed error
	_, err := finish([]pass{passOver(maps[from], func(k K, v V) bool {
		if protoOf(k) != unix.IPPROTO_UDP {
			return false
		}
		err := maps[to].Update(k, v, ebpf.UpdateNoExist)
		if err != nil && !errors.Is(err, ebpf.ErrKeyExist) && !errors.Is(err, unix.E2BIG) && !errors.Is(err, unix.ENOMEM) {
			failed = fmt.Errorf("copy a UDP entry of %s: %w", from, err)
		}
		return remove
	})})
	return errors.Join(err, failed)
}
