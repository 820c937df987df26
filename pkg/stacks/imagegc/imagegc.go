// Package imagegc is the feature that keeps the images of services and recent releases on two nodes, so that healing needs
// no registry, and removes old images. The leader decides, because only its state is sure to be current. It stores
// nothing: each node records which images are orch's, and when they were last used.
//
//	needs.go      which images must stay
//	plan.go       which nodes keep them, and what is removed
//	collector.go  the leader's rounds; holds.go protects the images of a deploy that is under way
//	deliver.go    how the leader brings an image to a node; fetch.go is that node's part
package imagegc

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	Store  func() Store
	Engine Engine
	// Disk returns the disk with the engine's images; the zero value if it is unknown.
	Disk func() api.DiskUsage
	// MaxAge is api.NodeImages.MaxAge.
	MaxAge time.Duration
	// ImagesOf reads the images of another node.
	ImagesOf func(*api.Node) api.ImageContent
	// Releases returns the releases of all stacks, sorted by stack and number.
	Releases func(*api.Snapshot) ([]api.Release, error)
}

// Store has the images of a node.
type Store interface {
	ClaimBuild(ctx context.Context, built *api.BuiltImage) error
	Inventory(ctx context.Context, needed []string, now time.Time) (*api.NodeImages, error)
	Remove(ctx context.Context, id string) error
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	c := &collector{releases: cfg.Releases, deployed: make(chan struct{}, 1)}
	return feature.Feature{
		Name:      "images",
		Preflight: c.holdDuringDeploy,
		RunLeader: c.run,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			rpc.Serve(mux, api.CallImageBuilt, func(ctx context.Context, built *api.BuiltImage) (*api.Empty, error) {
				c.built(ctx, m, built)
				return &api.Empty{}, nil
			})
			rpc.Serve(mux, api.CallPruneImages, func(ctx context.Context, req *api.PruneImagesRequest) (*api.PrunedImages, error) {
				_, res, err := c.collect(ctx, m, true, req.Plan)
				return res, err
			})
		},
		ServeNode: cfg.serve,
	}
}

// serve answers the leader's calls to a node.
func (cfg Config) serve(mux *rpc.Mux) {
	rpc.Serve(mux, api.CallClaimImage, func(ctx context.Context, built *api.BuiltImage) (*api.Empty, error) {
		return &api.Empty{}, cfg.Store().ClaimBuild(ctx, built)
	})
	rpc.Serve(mux, api.CallNodeImages, func(ctx context.Context, req *api.NodeImagesRequest) (*api.NodeImages, error) {
		list, err := cfg.Store().Inventory(ctx, req.Needed, time.Now())
		if err != nil {
			return nil, err
		}
		list.Disk, list.MaxAge = cfg.Disk(), cfg.MaxAge
		return list, nil
	})
	rpc.Serve(mux, api.CallRemoveImage, func(ctx context.Context, req *api.ImageRequest) (*api.Empty, error) {
		return &api.Empty{}, cfg.Store().Remove(ctx, req.ID)
	})
	rpc.Serve(mux, feature.CallFetchImage, cfg.fetch)
	rpc.Serve(mux, api.CallCopyImage, func(ctx context.Context, req *api.CopyImageRequest) (*api.Empty, error) {
		image := &feature.FetchImage{Pin: api.ImagePin{ID: req.ID}, From: &api.ImageSources{}, Untagged: true}
		return &api.Empty{}, cfg.copyFrom(ctx, image, &req.From)
	})
}
