// Package settings shows and changes the cluster's settings and keys, and backs up its state.
package settings

import (
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the procedures of this package.
type Server struct {
	*feature.Manager
	backedUp atomic.Int64 // see LastBackup; Unix time
}

// Serve adds the procedures.
func (s *Server) Serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallClusterSettings, s.ClusterSettings)
	rpc.Serve(mux, api.CallUpdateCluster, s.UpdateCluster)
	rpc.Serve(mux, api.CallRotateGossipKey, s.RotateGossipKey)
	rpc.Serve(mux, api.CallUnlockKey, s.UnlockKey)
	rpc.ServeDownload(mux, api.CallBackup, s.Backup)
	rpc.Serve(mux, api.CallBackupKey, s.BackupKey)
}
