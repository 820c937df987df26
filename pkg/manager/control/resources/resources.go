// Package resources creates, lists and removes what services share: networks, secrets and configs.
package resources

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallNetworks, s.Networks)
	rpc.Serve(mux, api.CallCreateNetwork, s.CreateNetwork)
	rpc.Serve(mux, api.CallRemoveNetwork, s.RemoveNetwork)
	rpc.Serve(mux, api.CallCreateFile, s.CreateFile)
	rpc.Serve(mux, api.CallFiles, s.Files)
	rpc.Serve(mux, api.CallFile, s.File)
	rpc.Serve(mux, api.CallRemoveFile, s.RemoveFile)
	rpc.Serve(mux, api.CallTaskFiles, s.TaskFiles)
}
