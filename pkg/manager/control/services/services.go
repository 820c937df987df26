// Package services answers the procedures that deploy, change, list and explain services and stacks.
//
// A deploy passes deploy.go, then prepare.go, which asks the nodes and commits the edit. status.go streams its progress.
package services

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/images"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	Images *images.Server
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallDeploy, s.Deploy)
	rpc.Serve(mux, api.CallPlan, s.Plan)
	rpc.ServeStream(mux, api.CallWatchStack, s.WatchStack)
	rpc.Serve(mux, api.CallSetService, s.SetService)
	rpc.Serve(mux, api.CallUpdate, s.Update)
	rpc.Serve(mux, api.CallRestart, s.Restart)
	rpc.Serve(mux, api.CallRunTask, s.Run)
	rpc.Serve(mux, api.CallSteer, s.Steer)
	rpc.Serve(mux, api.CallScale, s.Scale)
	rpc.Serve(mux, api.CallRemoveServices, s.RemoveServices)
	rpc.Serve(mux, api.CallRemoveStacks, s.RemoveStacks)
	rpc.Serve(mux, api.CallRebalance, s.Rebalance)
	rpc.Serve(mux, api.CallStacks, s.Stacks)
	rpc.Serve(mux, api.CallServices, s.Services)
	rpc.Serve(mux, api.CallTasks, s.Tasks)
	rpc.Serve(mux, api.CallWhy, s.Why)
}
