// Package members admits and removes nodes and users, and issues their certificates.
package members

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Signer sends a certificate request to the external CA, and returns the certificate (DER).
type Signer func(ctx context.Context, authority *api.Authority, request []byte, id pki.Identity) ([]byte, error)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	Sign Signer // nil without an external CA

	removing wait.Mutex // held while a manager is removed or demoted: see mayLose
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallNodes, s.Nodes)
	rpc.Serve(mux, api.CallUpdateNode, s.UpdateNode)
	rpc.Serve(mux, api.CallRemoveNode, s.RemoveNode)
	rpc.Serve(mux, api.CallUsers, s.Users)
	rpc.Serve(mux, api.CallAddUser, s.AddUser)
	rpc.Serve(mux, api.CallUpdateUser, s.UpdateUser)
	rpc.Serve(mux, api.CallRemoveUser, s.RemoveUser)
	rpc.Serve(mux, api.CallJoinTokens, s.JoinTokens)
	rpc.Serve(mux, api.CallRotateToken, s.RotateToken)
	rpc.Serve(mux, api.CallAuthority, s.Authority)
	rpc.Serve(mux, api.CallRotateAuthority, s.RotateAuthority)
	rpc.Serve(mux, api.CallFinishRotation, s.FinishRotation)
	rpc.Serve(mux, api.CallAdmit, s.Admit)
	rpc.Serve(mux, api.CallAddToGroup, s.AddToGroup)
	rpc.Serve(mux, api.CallRenew, s.Renew)
	rpc.Serve(mux, api.CallDepart, s.Depart)
}
