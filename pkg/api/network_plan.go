package api

import (
	"math"
	"net/netip"
	"slices"
	"time"
)

// NetworkPlan is the desired state of a node's data plane, always as a whole. Applying a plan twice
// changes nothing. Slices are sorted by address and port, so that equal plans compare equal.
type NetworkPlan struct {
	// Generation is the index of the state behind the plan. The node acknowledges it once the plan
	// is in its kernel.
	Generation Index
	Node       NodeID
	Underlay   netip.Addr   // the node's own address
	Pool       netip.Prefix // task addresses and virtual IPs
	Pool6      netip.Prefix // IPv6 addresses, see Address6; unset: none
	// Members are all nodes, including this one. VXLAN from other sources is dropped.
	Members []Member
	// Floating are the cluster's floating addresses, ascending. Tasks reach published ports there as at a member's address.
	Floating  []netip.Addr
	Endpoints []PlanEndpoint
	Frontends []Frontend
	Tunnels   TunnelPlan
	Rules     PlanRules
}

// Published returns the node's published ports of all addresses and protocols, ascending.
func (p *NetworkPlan) Published() []uint16 {
	var ports []uint16
	for _, f := range p.Frontends {
		if !f.Virtual() {
			ports = append(ports, f.Port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Member is a node in the overlay.
type Member struct {
	Node NodeID
	Addr netip.Addr
	Keys []TunnelKey // of the epochs in TunnelPlan, ascending
	Step PairStep    // of the pair of this member and the plan's node
}

// TunnelPlan describes the WireGuard devices of a node.
type TunnelPlan struct {
	// Epochs has one entry for each device, ascending: none while nothing is encrypted, two during
	// a replacement of keys.
	Epochs []uint64
	Send   uint64 // epoch of the device to send through
	// Steps are the source of each Member.Step. The node reports them once the plan is in its kernel.
	Steps PairSteps
	// Devices are the interface indexes in the order of Epochs, set by the creator of the devices.
	// 0: creation failed.
	Devices []int
}

// SendDevice is the interface index of the device to send through; 0: none.
func (t TunnelPlan) SendDevice() int {
	if i := slices.Index(t.Epochs, t.Send); i >= 0 && i < len(t.Devices) {
		return t.Devices[i]
	}
	return 0
}

// PlanEndpoint is a task's address with its location and permissions.
type PlanEndpoint struct {
	Addr      netip.Addr
	Node      netip.Addr // underlay address of the task's node
	Networks  []uint32   // numbers of the task's networks, ascending
	Outside   bool       // may send to addresses outside Pool: a network is not internal
	Encrypted bool       // traffic to other nodes is encrypted or dropped: a network is encrypted
	// IfIndex is the host side of the task's veth; 0 on other nodes and before its creation.
	IfIndex int
}

// FrontendKey is a client's destination.
type FrontendKey struct {
	Addr     netip.Addr // virtual IP, address of a node, or unspecified for all addresses of the node
	Port     uint16     // 0 for a virtual IP, which keeps the client's port
	Protocol Protocol   // empty for a virtual IP
}

// Virtual reports whether the frontend is a virtual IP rather than a published port.
func (k FrontendKey) Virtual() bool { return k.Protocol == "" }

// Frontend is a published port or a virtual IP with its backends.
type Frontend struct {
	FrontendKey
	Service  string   // name for metrics and explanations
	Networks []uint32 // numbers of the networks with access to a virtual IP, ascending; empty for a published port
	// Host: the port exists only on this node. Other published ports exist on all nodes; this node
	// answers its tasks' connections to any of them.
	Host     bool
	Affinity bool    // all flows from one address go to one backend
	DSR      bool    // replies go directly to clients outside the cluster: ReturnDSR
	Allow    Sources // see Port.Allow
	Limit    Rate    // of new connections; the ports of a service share it, unless OwnLimit is set
	OwnLimit bool    // Limit is from Port.Limit
	Exempt   Sources // from Limit; the same for all limited ports of a service
	Backends []Backend
	// Wait is how long new TCP connections get no answer, because the service's next task is on its way. The time begins
	// with the first such plan since a backend took new flows. Afterwards, and with 0, Backends decide.
	Wait time.Duration
}

// Backend is an endpoint that serves a frontend.
type Backend struct {
	Addr netip.Addr
	Port uint16 // 0 behind a virtual IP: the client's destination port
	// Weight is relative to the other backends. A backend with 0 keeps its flows and gets
	// new ones only if no other backend serves.
	Weight   uint16
	Draining bool // keeps its flows, gets no new ones
}

// Zone is the desired state of a node's name server, always as a whole. Networks are identified by
// number. Names are in lower case without a final dot.
type Zone struct {
	// Pool has all addresses of tasks and services. Only the cluster knows their names.
	Pool netip.Prefix
	// Pool6 has their IPv6 addresses: see Address6.
	Pool6 netip.Prefix
	// Tasks has the address of each task on this node.
	Tasks map[TaskID]netip.Addr
	// Clients are the tasks on this node, by address.
	Clients map[netip.Addr]NameClient
	// Networks has the numbers of networks, by name.
	Networks map[string]uint32
	// Names has the services with each name or alias, by network. It has only the networks of Clients.
	Names map[uint32]map[string][]*Named
	// Hosts has the names of single tasks in the same form, with one entry for each stack. Within a stack,
	// Names takes precedence.
	Hosts map[uint32]map[string][]*Named
	// Pointers has the host names of each task's address, by network. The preferred name comes first.
	Pointers map[uint32]map[netip.Addr][]string
	Reverse  Reverse06 `json:",omitempty"`
	// Routes has the private host names and wildcards of HTTP routes: see IsPrivateHost. Their address is
	// Door, the node's own. Names and Hosts take precedence.
	Routes map[string]bool
	Door   netip.Addr
}

// DoorNetwork is a network of a Zone alone, with the host names of the front doors. All clients on a network with a route
// are on it. Otherwise each of these networks would have a name for every node.
const DoorNetwork = math.MaxUint32

// NameClient is a task that sends queries.
type NameClient struct {
	// Networks lists the networks in which the client's queries are looked up, in this order.
	Networks []uint32
	// Stack is the client's own stack, whose names take precedence. Empty: services without a stack.
	Stack string
	// Alone is the client's service if it has one replica. Its names are the client's own address, so
	// that a program can listen there.
	Alone ServiceID
	// Links are names that only this client has: full names of services, by alias.
	Links map[string]string
	// Inside: names outside the cluster do not exist for the client.
	Inside bool
	// Upstreams are the client's servers for names outside the cluster, ADDRESS:PORT. None: the node's.
	Upstreams []string
	// Search are the client's search domains. None: the node's.
	Search []string
	// Reach is nil if the client may resolve all names.
	Reach *PlanReach
}

// Named is what a name stands for: a service, or the tasks with a hostname.
type Named struct {
	Service ServiceID `json:",omitempty"` // empty for a hostname
	Name    string    `json:",omitempty"` // the service's full name
	Stack   string
	// Addrs has the virtual IP, or without one Tasks. A name without addresses exists.
	Addrs []netip.Addr
	// Tasks are for "tasks.NAME": the ready tasks, or else the draining ones, or else the starting ones.
	Tasks []netip.Addr `json:",omitempty"`
}

// Entrance is a device of a node, besides the uplink, where packets for tasks arrive.
type Entrance struct {
	IfIndex int
	Clients bool // published ports answer there
	Nodes   bool // VXLAN packets of other nodes arrive there, too
	Bare    bool // its packets have no Ethernet headers, as on VPN devices
}

// Ports and sizes of the overlay.
const (
	OverlayPort     = 4789 // UDP, VXLAN (RFC 7348)
	OverlayOverhead = 50   // bytes: Ethernet 14, IPv4 20, UDP 8, VXLAN 8
	TunnelPort      = 7947 // UDP, WireGuard; during a replacement of keys also 7948
	TunnelOverhead  = 60   // bytes, of WireGuard: IPv4 20, UDP 8, header 16, tag 16
	DefaultAPIPort  = 2377 // TCP
	GossipPort      = 7946 // TCP and UDP
	MetricsPort     = 9477 // TCP
)
