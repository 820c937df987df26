package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// NetRule is a kind of rule, by the name of the drop reason that it causes.
type NetRule string

const (
	RuleBlock NetRule = "blocked"
	RuleAllow NetRule = "not-allowed"
	RuleLimit NetRule = "over-limit"
	RuleReach NetRule = "not-in-reach"
)

// NetCall is a call by a service with a Reach, or a call that a rule has refused.
type NetCall struct {
	From string `json:"from,omitempty"` // a service's full name; empty: a client outside the cluster
	// To has a service's full name, a DNS name or an address. It is zero for the calls that were too many to keep apart.
	To      Target     `json:"to"`
	Refused NetRule    `json:"refused,omitempty"`
	Count   uint64     `json:"count,omitempty"` // refused packets or lookups, since the daemon's start
	Client  netip.Addr `json:"client,omitzero"` // the last refused one
	Last    time.Time  `json:"last"`
}

// Destination describes To.
func (c *NetCall) Destination() string { return cmp.Or(c.To.String(), "other destinations") }

// Why names the caller, the destination and the rule of a refusal.
func (c *NetCall) Why() string {
	rule := map[NetRule]string{
		RuleBlock: "the address is blocked (orch net blocks)",
		RuleAllow: "the port's x-orch.allow does not list the address",
		RuleLimit: "more new connections than the x-orch.limit of the port or service allows",
		RuleReach: "the caller's x-orch.reach does not list it",
	}
	return fmt.Sprintf("%s -> %s: %s", cmp.Or(c.From, c.Client.String()), c.Destination(), rule[c.Refused])
}

// WithoutLookups returns a service's calls without the lookups of hosts that it has also called.
func WithoutLookups(calls []NetCall) []NetCall {
	return slices.DeleteFunc(slices.Clone(calls), func(c NetCall) bool {
		return c.To.Ports.Protocol == Lookup && slices.ContainsFunc(calls, func(o NetCall) bool {
			return o.From == c.From && o.To.Host == c.To.Host && o.Refused == c.Refused && o.To != c.To
		})
	})
}

// NetCalls are the remembered calls of the last week, sorted by caller and destination.
type NetCalls struct {
	Calls    []NetCall `json:"calls"`
	Warnings []string  `json:"warnings,omitempty"`
}

// BlockKind is the name of the records that have the blocks.
const BlockKind = "block"

// Block keeps clients away from all published ports and host names.
type Block struct {
	Clients netip.Prefix `json:"clients"`
	Until   time.Time    `json:"until,omitzero"` // unset: until it is removed
	// List is the named list that has the range; empty for a block of its own.
	List ListName `json:"list,omitempty"`
}

// BlockRequest adds blocks, or removes them. Adding never shortens a block. With Remove, For spares the blocks that
// last longer than that from now.
type BlockRequest struct {
	Clients []netip.Prefix `json:"clients"`
	For     time.Duration  `json:"for,omitempty"` // 0: until they are removed
	Remove  bool           `json:"remove,omitempty"`
}

// BlockResponse is sent once the nodes have applied the change. Warnings name the nodes that did not answer in time.
type BlockResponse struct {
	Index    Index    `json:"index"`
	Changed  int      `json:"changed"`
	Warnings []string `json:"warnings,omitempty"`
	// StillBlocked is set if a wider range or a list blocks a client of a removal. Warnings says which.
	StillBlocked bool `json:"stillBlocked,omitempty"`
}

// BlockList has all blocks, sorted by address.
type BlockList struct {
	Blocks []Block `json:"blocks"`
	// Lists are blocked too. Their ranges would not fit into one response: see CallList.
	Lists []ListName `json:"lists,omitempty"`
}

// CaptureRequest asks for the packets of a task, or of all running tasks of a service.
type CaptureRequest struct {
	Name string `json:"name"`
}

// Captured is an Ethernet frame of a task, or a notice.
type Captured struct {
	At     time.Time `json:"at,omitzero"`
	Frame  []byte    `json:"frame,omitempty"`
	Notice string    `json:"notice,omitempty"`
}

// PlanRules are the rules of a NetworkPlan that belong to no frontend.
type PlanRules struct {
	Blocked []netip.Prefix
	Trusted []netip.Prefix // proxies, which have no limit
	// TrustedLists have further proxies.
	TrustedLists []ListName
	// Lists has the named lists that this node's rules refer to. A list keeps its slice until it changes. A missing
	// list has no addresses.
	Lists   map[ListName][]netip.Prefix
	Reaches []*PlanReach // of the services with tasks on this node
	// Internet is zero unless one of the Reaches refers to it.
	Internet Internet
	// Confined has the tasks of this node that may not call the Metadata ranges, except port 53. Both are sorted.
	Confined []netip.Addr
	Metadata []netip.Prefix
	// Sealed has the interfaces of tasks that have lost their endpoints. They send nothing.
	Sealed []int
}

// Internet has the addresses that a Target with Internet stands for.
type Internet struct {
	Ranges []netip.Prefix
	Except []netip.Prefix // where ranges of both fields nest, the narrowest decides
}

// PlanReach is a service's Reach, with the present addresses of the services that it lists.
type PlanReach struct {
	ID      ServiceID
	Service string       // full name
	Tasks   []netip.Addr // on this node
	Learn   bool
	Names   []Target
	// Ranges of more than one address have none of the pool.
	Ranges map[netip.Prefix][]PortRange
	// Lists has the ports that may be called at the addresses of each named list, outside the pool.
	Lists map[ListName][]PortRange `json:",omitempty"`
	// Internet has the same for PlanRules.Internet. Unless it is empty, all names outside the cluster resolve.
	Internet []PortRange `json:",omitempty"`
}

// SeenCall is a call that a node's data plane or name server has seen.
type SeenCall struct {
	From    netip.Addr // a task; unset: a client outside the cluster
	To      netip.Addr // unset for the lookup of a name outside the cluster
	Name    string     // by which the caller has found To; empty: none is known
	Ports   PortRange
	Refused NetRule
}

// Refusals counts how often a SeenCall was refused.
type Refusals struct {
	Count  uint64
	Client netip.Addr // the last one
}
