// Package attach connects a user with a task, for exec, cp, port-forward and run.
package attach

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	Self     *rpc.Client // calls this manager, which forwards to the leader
	sessions sessions
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.ServeDuplex(mux, api.CallAttach, s.Attach)
	rpc.Serve(mux, api.CallOpenTask, s.OpenTask)
}
