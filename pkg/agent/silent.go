package agent

import (
	"maps"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// silentAfter is how long gossip must suspect a node before UDP flows leave the node's tasks.
// A restart of the daemon is usually shorter, and so moves no flow.
const silentAfter = 5 * time.Second

// suspicions has the time since which each node is suspected.
type suspicions map[api.NodeID]time.Time

// update records the current suspects. It returns the addresses of the other nodes that have been
// suspected for silentAfter. The channel fires when the next suspect reaches that time.
func (s suspicions) update(current shown, self api.NodeID, now time.Time) (silent []netip.Addr, next <-chan time.Time) {
	maps.DeleteFunc(s, func(id api.NodeID, _ time.Time) bool { return !current.suspects[id] })
	var wait time.Duration
	for id := range current.suspects {
		if _, known := s[id]; !known {
			s[id] = now
		}
		if left := silentAfter - now.Sub(s[id]); left > 0 {
			if wait == 0 || left < wait {
				wait = left
			}
		} else if n := current.view.Nodes[id]; id != self && network.HasAddr(n) {
			silent = append(silent, n.Addr)
		}
	}
	if wait > 0 {
		next = time.After(wait)
	}
	return silent, next
}
