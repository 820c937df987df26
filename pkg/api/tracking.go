package api

import "time"

// Tracking describes a kernel's connection tracking, which the tasks' connections to the outside need for their NAT.
type Tracking struct {
	Entries uint64 `json:"entries"`
	Limit   uint64 `json:"limit"` // net.netfilter.nf_conntrack_max

	// The counters have the kernel's names. They cover Period, or the kernel's whole life if that is 0.
	Period time.Duration `json:"period,omitempty"`
	// InsertFailed counts the first packets that clashed with another connection, as they do when NAT has no free port.
	InsertFailed uint64 `json:"insertFailed,omitempty"`
	// Drop counts these packets too, and those for which a full table had no room.
	Drop uint64 `json:"drop,omitempty"`
	// EarlyDrop counts the unconfirmed connections that a full table forgot for new ones.
	EarlyDrop uint64 `json:"earlyDrop,omitempty"`
}
