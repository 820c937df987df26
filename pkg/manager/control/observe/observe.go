// Package observe shows what happens in the cluster: events, logs, load, and what nodes find out about themselves.
package observe

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/audit"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/history"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	// Trail is the node's audit trail. Optional.
	Trail *audit.Trail

	examined *rpc.Limiter[api.NodeID] // diagnoses for a user
	past     eventLog
	loads    loads
	history  *history.Store
}

// New returns the server of a manager. historyDir has the past load and past events; it is optional.
func New(m *feature.Manager, historyDir string) *Server {
	s := &Server{Manager: m, history: history.New(historyDir), examined: rpc.NewLimiter[api.NodeID](examineBurst, examineEvery, m.Now)}
	s.past.self, s.past.log = m.Node, m.Log
	if historyDir != "" {
		s.past.stored = history.NewEvents(historyDir)
	}
	return s
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.ServeStreamWithin(mux, api.CallEvents, eventsTime, s.Events)
	rpc.ServeStreamWithin(mux, audit.CallCopy, eventsTime, s.sendTrail)
	rpc.ServeStream(mux, api.CallServiceLogs, s.ServiceLogs)
	rpc.ServeStream(mux, api.CallStackLogs, s.StackLogs)
	handleAsk(mux, s, api.CallAskFrontends, api.CallNetFrontends)
	handleAsk(mux, s, api.CallAskDrops, api.CallNetDrops)
	handleAsk(mux, s, api.CallAskFlows, api.CallNetFlows)
	handleAsk(mux, s, api.CallAskTrace, api.CallNetTrace)
	handleAsk(mux, s, api.CallAskBypassed, api.CallBypassed)
	rpc.Serve(mux, api.CallAskDiagnose, s.Diagnose)
	rpc.Serve(mux, api.CallUsage, s.Usage)
	rpc.Serve(mux, api.CallHistory, s.History)
}
