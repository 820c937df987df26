// Package images pins the images of services to their content, and tells nodes where to get them.
package images

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	pulls pullTurns
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallImageHolders, s.ImageHolders)
	rpc.Serve(mux, api.CallImageSources, s.ImageSources)
}
