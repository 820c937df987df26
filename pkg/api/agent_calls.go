package api

import (
	"net/netip"
	"time"
)

// StreamStateRequest opens the stream of the state to a node's agent.
type StreamStateRequest struct {
	Node NodeID `json:"node"`
	// Have is the version of the node's view, and Program the StateUpdate.Program of the stream that has brought it.
	// They are zero if the node has no view.
	Have    Version `json:"have,omitzero"`
	Program string  `json:"program,omitempty"`
}

// StateUpdate is a message of that stream. The first has Reset and the whole state as the node may
// see it, or the changes since StreamStateRequest.Have. The following have the changes in order.
type StateUpdate struct {
	Index   Index    `json:"index"`
	Reset   bool     `json:"reset,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	// Program is the manager's version of orch, in an update with Reset. Another version may show nodes other fields.
	Program string `json:"program,omitempty"`
}

// Report is an agent's heartbeat. It renews the node's lease, acknowledges the state in its
// kernel and reports its tasks.
type Report struct {
	Node  NodeID `json:"node"`
	Acked Index  `json:"applied"`         // the index of the state that the node's kernel has
	Epoch uint64 `json:"epoch,omitempty"` // the Raft group that Acked belongs to
	// Statuses are the changes since the last accepted report.
	Statuses map[TaskID]TaskStatus `json:"statuses,omitempty"`
	Info     *NodeInfo             `json:"info,omitempty"` // if it changed
	Addr     netip.AddrPort        `json:"addr,omitzero"`  // of the node's API; stored only with Info

	HeedsOriginal bool `json:"heedsOriginal,omitempty"` // see For06
}

// ReportResponse renews a node's lease. An agent that does not receive the newest version in time
// knows that its manager lags.
type ReportResponse struct {
	Lease time.Duration `json:"lease"`
	// Fence is how long the node may run singletons, counted from its sending of the report. Only
	// a leader that a quorum has confirmed since then sets it. 0: the previous deadline stays.
	Fence   time.Duration `json:"fence,omitempty"`
	Version               // the newest
	// GossipKeys are sent to a node that has not confirmed them. The first encrypts.
	GossipKeys [][]byte  `json:"gossipKeys,omitempty"`
	Stored     InfoStamp `json:"stored,omitzero"`
	// Protocol is the leader's.
	Protocol ProtocolNumber `json:"protocol,omitempty"`
	// Original is the address of another machine that runs as this node. If it is set, the report was refused.
	Original netip.Addr `json:"original,omitzero"`
}

// InfoStamp identifies the leader's copy of a node's info. A node reports its info again whenever the
// stamp changes: an earlier leader may have dropped fields that it did not know, or a restore may have
// brought back older ones.
type InfoStamp struct {
	Epoch    uint64 `json:"epoch,omitempty"` // of the Raft group
	Term     uint64 `json:"term"`            // of the leader
	Modified Index  `json:"modified"`        // of the node
}
