package api

import (
	"net/netip"
	"time"
)

// Network is a group of tasks that can resolve and reach each other. It isolates them from other
// tasks; it has no subnet or interface of its own.
type Network struct {
	Meta  Meta      `json:"meta"`
	ID    NetworkID `json:"id"`
	Name  string    `json:"name"` // unique: STACK_NAME
	Stack string    `json:"stack,omitempty"`

	// Number identifies the network in the data plane. The leader allocates it, from 1; 0: not yet.
	Number uint32 `json:"number"`

	CreatedAt time.Time `json:"createdAt,omitzero"` // unset if version 0.1 created the network

	Internal  bool `json:"internal,omitempty"`  // no access to addresses outside the cluster
	Encrypted bool `json:"encrypted,omitempty"` // traffic between nodes uses WireGuard, or is dropped
	Removing  bool `json:"removing,omitempty"`  // removed by a user; the leader deletes it once it is unused
}

// NetworksRequest selects networks by name, ID or unique ID prefix. None selected: all.
type NetworksRequest struct {
	Networks []string `json:"networks,omitempty"`
}

// CreateNetworkRequest creates a network outside of any stack.
type CreateNetworkRequest struct {
	Spec NetworkSpec `json:"spec"`
}

// NetworkRequest names a network.
type NetworkRequest struct {
	Network string `json:"network"` // name, ID or unique ID prefix
}

// NetworkList answers a NetworksRequest.
type NetworkList struct {
	Networks []NetworkEntry `json:"networks"`
}

// NetworkEntry is a row of `orch network ls`.
type NetworkEntry struct {
	Network
	UsedBy []string `json:"usedBy,omitempty"` // full names of services
}

// Protocol is the transport protocol of a published port.
type Protocol string

const (
	TCP Protocol = "tcp"
	UDP Protocol = "udp"
)

// Port is a port that a service publishes on every node.
type Port struct {
	Published uint16     `json:"published"` // on the nodes; 0: the leader allocates one of 30000-32767
	Target    uint16     `json:"target"`    // in the task
	Protocol  Protocol   `json:"protocol"`
	HostIP    netip.Addr `json:"hostIP,omitzero"` // the only node address with this port; unset: all
	// Host publishes the port only on the nodes of the service's tasks, each for its own task.
	Host bool `json:"host,omitempty"`
	// Allow has the only clients that the port answers, besides the node's own processes; empty: all.
	Allow Sources `json:"allow,omitempty"`
	// Limit is for each client's new connections to this port, in place of ServiceSpec.Connections.
	Limit Rate `json:"limit,omitzero"`
}

// OnlyAt returns HostIP as packets have it: without a zone, and not mapped to IPv6. It returns the zero address for a port on
// all addresses. Checks and the network plan must both use it, because HostIP has several spellings for one address.
func (p Port) OnlyAt() netip.Addr {
	addr := p.HostIP.Unmap().WithZone("")
	if addr.IsUnspecified() {
		return netip.Addr{}
	}
	return addr
}
