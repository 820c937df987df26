package addresses

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// portSet has ports with mode: host, such as "80/tcp".
type portSet map[string]bool

// hostPorts returns the ports with mode: host that each node answers at an address.
// coming has the ports of the node self whose service is starting its first task there. They keep addresses from
// gathering on the node that starts a global service first.
func hostPorts(view *api.Snapshot, addr netip.Addr, self api.NodeID) (answered map[api.NodeID]portSet, coming portSet) {
	answered, coming = make(map[api.NodeID]portSet), make(portSet)
	for _, t := range view.Tasks {
		for _, p := range cmp.Or(view.Services[t.ServiceID], &api.Service{}).Ports {
			if !p.Host || (p.OnlyAt().IsValid() && p.OnlyAt() != addr) {
				continue
			}
			port, runs := fmt.Sprintf("%d/%s", p.Published, p.Protocol), t.IsLive()
			if runs && t.IsReady() {
				if answered[t.NodeID] == nil {
					answered[t.NodeID] = make(portSet)
				}
				answered[t.NodeID][port] = true
			}
			if first, seen := coming[port]; t.NodeID == self {
				coming[port] = (first || !seen) && runs && t.IsWanted() && !t.IsPending()
			}
		}
	}
	return answered, coming
}

// without returns the ports that other lacks, sorted.
func (s portSet) without(other portSet) []string {
	return slices.DeleteFunc(api.SortedKeys(s), func(port string) bool { return other[port] || !s[port] })
}

// betterNodes returns the nodes that answer all host ports of self and more, and what self lacks. So a move to one of
// them costs no port.
func betterNodes(view *api.Snapshot, addr netip.Addr, self api.NodeID) (better []api.NodeID, lacks string) {
	answered, own := hostPorts(view, addr, self)
	maps.Copy(own, answered[self])
	for _, id := range api.SortedKeys(answered) {
		if more := answered[id].without(own); len(more) > 0 && len(own.without(answered[id])) == 0 {
			better, lacks = append(better, id), lacksPort(more[0])
		}
	}
	return better, lacks
}

func lacksPort(port string) string {
	return "runs no task for the port " + port + ", which has mode: host"
}

// warnPorts returns a warning if other nodes answer a host port, and the holder of an address does not.
func warnPorts(snap *api.Snapshot, addr netip.Addr, holder api.NodeID) []string {
	answered, _ := hostPorts(snap, addr, holder)
	for _, id := range api.SortedKeys(answered) {
		if more := answered[id].without(answered[holder]); len(more) > 0 {
			return []string{fmt.Sprintf("%s holds %s, but %s; %s runs one", find.Hostname(snap, holder), addr, lacksPort(more[0]), find.Hostname(snap, id))}
		}
	}
	return nil
}
