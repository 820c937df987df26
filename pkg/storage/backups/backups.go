// Package backups is the feature that lets data outlive its machine: backups of volumes with restic, restores on any
// node, and moves between nodes. The leader decides and keeps the records; package work does the work on the nodes.
//
//	catalog.go    the records of pkg/plan/volume, with the services that use each volume
//	schedule.go   when a backup is due; take.go makes it, and verify.go tests it
//	no_files.go   backups of volumes without files; no_files_refusals.go fails commands for them
//	empty.go      the volumes that start anew
//	orders.go     lets work on a node go on while the leader changes
//	prepare.go    turns a request for a restore or a move into a transfer
//	stack.go      does that for the restore of a stack; stack_pairs.go finds each volume's backup, stack_import.go those of
//	              other clusters, and stack_holds.go stops the stack and starts it again
//	transfer.go   runs a transfer; holds.go keeps tasks away meanwhile, and stage.go fills scratch volumes
//	problems.go   tells users what is broken, and how to go on; metrics.go tells Prometheus
//	stores.go     the repositories; state.go saves the cluster's state there, and prune.go deletes old backups
//	missing.go    backups that have vanished from their store; stores_workers.go has the login that cannot delete them
//	unlock.go     has the nodes remove the locks that their dead processes have left in the stores
//	expire.go     an admin's deletion of backups
package backups

import (
	"cmp"
	"context"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// Config is what the feature needs from its node.
type Config = work.Config

// New returns the feature.
func New(cfg Config) feature.Feature {
	worker, shared := work.New(cfg), &activity{}
	on := func(m *feature.Manager) *server {
		return &server{Manager: m, cfg: cfg, worker: worker, activity: shared}
	}
	return feature.Feature{
		Name: "backups",
		Check: func(p *change.Plan) error {
			return cmp.Or(checkPolicies(p), checkEmptyStarts(p), checkIsolation(p), checkScratch(p))
		},
		Plan:         planHolds,
		Problems:     problems,
		Gauges:       gauges,
		Exposed:      exposed,
		Explain:      explain,
		Facts:        addFacts,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) { on(m).serve(mux) },
		ServeNode:    worker.Serve,
		RunNode: func(ctx context.Context) error {
			<-ctx.Done()
			worker.Close()
			return nil
		},
		RunLeader: func(ctx context.Context, m *feature.Manager) { on(m).lead(ctx) },
	}
}

// server is the feature's part on a manager.
type server struct {
	*feature.Manager
	*activity
	cfg    Config
	worker *work.Worker // of this manager's node
}

// newID returns a random ID for a transfer, a test restore or a set of backups.
func (s *server) newID() string {
	id := s.NewID()
	return id[max(len(id)-12, 0):]
}

func (s *server) serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallVolumes, s.listVolumes)
	rpc.Serve(mux, api.CallRemoveVolume, s.removeVolume)
	rpc.Serve(mux, api.CallExpireBackups, s.expire)
	rpc.Serve(mux, api.CallVolumeBackups, s.listBackups)
	rpc.ServeStream(mux, api.CallBackUpVolume, s.backUp)
	rpc.ServeStream(mux, api.CallVerifyBackup, s.verifyNow)
	rpc.Serve(mux, api.CallCancelCall, s.cancelCall)
	rpc.Serve(mux, api.CallStartTransfer, s.startTransfer)
	rpc.ServeStream(mux, api.CallWatchTransfer, s.watchTransfer)
	rpc.Serve(mux, api.CallCancelTransfer, s.cancelTransfer)
	rpc.Serve(mux, api.CallStores, s.listStores)
	rpc.Serve(mux, api.CallCreateStore, s.createStore)
	rpc.Serve(mux, api.CallUpdateStore, s.updateStore)
	rpc.Serve(mux, api.CallStoreKey, s.storeKey)
	rpc.Serve(mux, api.CallRemoveStore, s.removeStore)
}

// lead runs the leader's loops until its term ends.
func (s *server) lead(ctx context.Context) {
	s.leftovers.forget()
	var loops sync.WaitGroup
	loops.Go(func() { s.schedule(ctx) })
	loops.Go(func() { s.runTransfers(ctx) })
	loops.Go(func() { s.tendStores(ctx) })
	loops.Go(func() { s.freeLocks(ctx) })
	loops.Wait()
}
