package api

import (
	"net/netip"
	"time"
)

// BreakInRequest names compromised nodes. They are handled together, so that none gets the secrets that replace another's.
type BreakInRequest struct {
	Nodes []string `json:"nodes"` // hostnames, IDs or unique ID prefixes of present or removed nodes
	// WasManager says what the nodes were whose past orch does not know. True also overrules orch's record.
	WasManager *bool `json:"wasManager,omitempty"`
	// AwaitAdmin is as in RotateAuthorityRequest.
	AwaitAdmin bool `json:"awaitAdmin,omitempty"`
}

// CompromisedNode is a node of a BreakIn.
type CompromisedNode struct {
	ID       NodeID `json:"id,omitempty"` // empty: orch has no record of the node
	Hostname string `json:"hostname"`
	// Member means that the node has not been removed yet. It has then joined at JoinedAt, if that is known.
	Member     bool        `json:"member,omitempty"`
	JoinedAt   time.Time   `json:"joinedAt,omitzero"`
	Addr       netip.Addr  `json:"addr,omitzero"` // of a member
	WasManager ManagerPast `json:"wasManager,omitempty"`
	AsManager  bool        `json:"asManager,omitempty"` // the node counts as a manager
	// Namesake is a removed node that had the member's name.
	Namesake NodeID `json:"namesake,omitempty"`
}

// BreakIn is the plan for the end of a break-in, and afterwards its progress.
type BreakIn struct {
	Nodes []CompromisedNode `json:"nodes"`
	// RenewsAdmin means that the CA is being replaced, and the calling user has to renew.
	RenewsAdmin bool `json:"renewsAdmin,omitempty"`

	// Replaces names the secrets that the command replaces. It is empty once their replacement has begun.
	Replaces []string `json:"replaces,omitempty"`
	// The other nodes, the users and the browsers that lose their access by that.
	LostNodes    []string `json:"lostNodes,omitempty"`
	LostUsers    []string `json:"lostUsers,omitempty"`
	LostBrowsers []string `json:"lostBrowsers,omitempty"`
	// Volumes exist only on these nodes. Their tasks wait, and nothing is abandoned.
	Volumes []string `json:"volumes,omitempty"`

	// Waits names the replacements that are running, and Failures those whose last attempt has failed.
	Waits    []string `json:"waits,omitempty"`
	Failures []string `json:"failures,omitempty"`
	// Left has the steps without which the intruder is not locked out. Only a person can take them.
	Left []string `json:"left,omitempty"`
	// Review has what a person must replace or check besides.
	Review []string `json:"review,omitempty"`
}
