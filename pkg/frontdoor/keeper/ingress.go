package keeper

import (
	"encoding/json"
	"net"
	"net/netip"

	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

// Ingress returns the address of the node at which a TCP connection to a local task entered the cluster.
type Ingress func(client, task netip.AddrPort) (netip.Addr, error)

// SetIngress lets the Keeper answer the front doors' questions about connections.
func (k *Keeper) SetIngress(lookup Ingress) { k.ingress.Store(&lookup) }

// tellIngress answers such a question, if it can.
func (k *Keeper) tellIngress(to net.Conn, about *wire.Connection) {
	lookup := k.ingress.Load()
	if lookup == nil || about == nil {
		return
	}
	if node, err := (*lookup)(about.Client, about.Door); err == nil {
		_ = json.NewEncoder(to).Encode(wire.ToDoor{Ingress: node}) // the front door has given up
	}
}
