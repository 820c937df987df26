package addresses

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// conflictInterval is how often the leader has each holder ask the network for its address. It is longer than an old
// holder keeps an address.
const conflictInterval = 15 * time.Second

// conflicts has the other machines that answer for floating addresses. Only the leader knows them.
type conflicts struct {
	mu    sync.Mutex
	found map[netip.Addr]conflict
}

// conflict is the hardware address of another machine. It counts when it has answered twice in a row.
type conflict struct {
	answeredBy string
	repeated   bool
}

// note replaces the conflicts by the answers of one round.
func (c *conflicts) note(answeredBy map[netip.Addr]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := make(map[netip.Addr]conflict)
	for addr, mac := range answeredBy {
		if mac != "" {
			next[addr] = conflict{mac, c.found[addr].answeredBy == mac}
		}
	}
	c.found = next
}

// problem returns an address's conflict, or nil.
func (c *conflicts) problem(addr netip.Addr) *api.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.found[addr]; found.repeated {
		return &api.Problem{
			Kind: api.KindAddress, Name: addr.String(), Code: api.ProblemAddressConflict, Why: "another machine answers for it too, and draws clients away: " + found.answeredBy,
			Do: fmt.Sprintf("give that machine another address, and keep %s out of your DHCP server's range", addr),
		}
	}
	return nil
}

// watchConflicts runs during a term of the leader.
func (k *Keeper) watchConflicts(ctx context.Context, m *feature.Manager) {
	defer k.conflicts.note(nil)
	for ticker := time.Tick(conflictInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker:
		}
		snap, answeredBy := m.Replica.Snapshot(), make(map[netip.Addr]string)
		list, _ := List(snap) // problems reports the error
		holders, _ := k.Holders()
		for _, a := range list {
			if n := snap.Nodes[holders[a.Addr]]; n != nil && !a.Routed {
				if found := feature.AskNodes(ctx, m, api.CallProbeAddress, []*api.Node{n}, &a, nodeTimeout).Nodes[0].Answer; found != nil {
					answeredBy[a.Addr] = found.AnsweredBy
				}
			}
		}
		k.conflicts.note(answeredBy)
	}
}
