package api

import (
	"net/netip"
	"time"
)

// FollowHolderRequest comes from the new holder of a floating address. The called node sends the replies of its
// tasks through the caller from then on.
type FollowHolderRequest struct {
	Addr netip.Addr `json:"addr"`
}

// OpenFlows are the open flows from clients of a floating address to the tasks of one node.
type OpenFlows struct {
	Flows []OpenFlow `json:"flows,omitempty"`
}

// OpenFlow is a TCP connection or a flow of UDP, with the task that serves it.
type OpenFlow struct {
	Protocol Protocol       `json:"protocol"`
	Client   netip.AddrPort `json:"client"`
	Port     uint16         `json:"port"` // the published one
	Task     netip.Addr     `json:"task"`
	Idle     time.Duration  `json:"idle,omitempty"`
	Opening  bool           `json:"opening,omitempty"` // TCP's handshake is not complete
}
