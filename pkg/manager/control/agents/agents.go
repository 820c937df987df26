// Package agents serves the nodes' agents: it streams the state to them, and stores their reports.
package agents

import (
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	// Program is the version of orch. A view that another version has sent is replaced as a whole.
	Program string

	views     *views
	streams   sync.Map                 // by api.NodeID: *context.CancelCauseFunc of the node's state stream
	Entries   *rpc.Limiter[api.NodeID] // limits the log entries that a node causes
	Kilobytes *rpc.Limiter[api.NodeID] // limits their size

	reportedInPlace sync.Map // by api.NodeID: the time.Time of the last report with the node's recorded address
}

// New returns the server of a manager.
func New(m *feature.Manager) *Server {
	return &Server{
		Manager: m, views: newViews(m.Replica.Snapshot, m.Now),
		Entries:   rpc.NewLimiter[api.NodeID](reportBurst, reportEvery, m.Now),
		Kilobytes: rpc.NewLimiter[api.NodeID](reportKBBurst, reportKBEvery, m.Now),
	}
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.ServeEncoded(mux, api.CallStreamState, receiveTime, s.StreamState)
	rpc.Serve(mux, api.CallReport, s.Report)
}
