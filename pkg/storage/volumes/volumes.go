// Package volumes is the feature that protects the data in volumes. It records which nodes have a volume
// (pkg/plan/volume), refuses changes that would destroy or ignore data, copies the files of a directory or an anonymous volume
// into the named volume that replaces it, and removes unused anonymous volumes.
package volumes

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	Engine Engine
	// View returns the state as the node knows it; nil before the first contact with a manager.
	View func() *api.Snapshot
	// VolumePath returns the directory with a volume's content. Without it, the node cannot look into directories.
	VolumePath func(ctx context.Context, name string) (string, error)
	// Imports is optional. Without it, the node cannot copy files into a volume.
	Imports ImportEngine
	// Changed makes the node report its volumes again.
	Changed func()
	// MirrorIsMounted reports whether a mirror may be mounted on a volume's directory. It is optional.
	MirrorIsMounted func(name string) bool
	Log             *slog.Logger
}

// Engine has the volumes of a node.
type Engine interface {
	MadeVolumes(ctx context.Context, names []string) ([]api.MadeVolume, error)
	SweepVolumes(ctx context.Context, now time.Time, wanted func(id api.ServiceID, slot int) bool) error
	StampVolume(ctx context.Context, name string, stamp api.VolumeStamp) error
	RefreshStamps(ctx context.Context) error
	WatchVolumes(ctx context.Context, changed func()) error
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	return feature.Feature{
		Name:  "volumes",
		Check: checkWriters,
		Plan: func(snap *api.Snapshot, now time.Time, _ func() string) ([]api.Change, time.Time) {
			return append(home.Step(snap), volume.Step(snap, now)...), time.Time{}
		},
		Preflight: survey,
		Problems:  problems,
		Explain:   explainImports,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			rpc.Serve(mux, api.CallForgetVolume, func(ctx context.Context, req *api.ForgetVolumeRequest) (*api.ForgetVolumeResponse, error) {
				return forget(ctx, m, req)
			})
		},
		ServeNode: func(mux *rpc.Mux) {
			rpc.Serve(mux, api.CallMadeVolumes, cfg.made)
			rpc.Serve(mux, callStamp, cfg.stamp)
			paths := newPathFinder()
			rpc.Serve(mux, feature.CallNetworkPaths, paths.networkPaths)
			rpc.Serve(mux, callResolvePaths, paths.resolvePaths)
			if cfg.Imports != nil {
				imports := importer{cfg, make(chan struct{}, 1)}
				rpc.Serve(mux, CallImport, imports.fill)
				rpc.Serve(mux, feature.CallMeasureSource, imports.measure)
			}
			if cfg.VolumePath != nil {
				rpc.Serve(mux, feature.CallPlaceFiles, placeFinder{cfg.VolumePath, make(chan struct{}, 1)}.placeFiles)
			}
		},
		RunLeader: lead,
		RunNode:   cfg.run,
	}
}

// lead runs the leader's loops until ctx ends.
func lead(ctx context.Context, m *feature.Manager) {
	var loops sync.WaitGroup
	loops.Go(func() { sendStamps(ctx, m) })
	loops.Go(func() { watchPaths(ctx, m) })
	loops.Go(func() { runImports(ctx, m) })
	loops.Wait()
}

// forget lets tasks that wait for a volume start without its data.
func forget(ctx context.Context, m *feature.Manager, req *api.ForgetVolumeRequest) (*api.ForgetVolumeResponse, error) {
	res, err := feature.Respond(ctx, m, func(snap *api.Snapshot) ([]api.Change, *api.ForgetVolumeResponse, error) {
		return home.PlanForget(snap, req.Volume)
	})
	if err != nil {
		return nil, err
	}
	m.Log.Info("volume forgotten", "volume", req.Volume, "nodes", res.Forgotten)
	return res, nil
}
