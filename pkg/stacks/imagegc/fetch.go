package imagegc

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// Engine gets the images of tasks.
type Engine interface {
	EnsureSandboxImage(ctx context.Context) error
	FindImage(ctx context.Context, spec *api.TaskSpec) error
	EnsureImage(ctx context.Context, spec *api.TaskSpec) error
	ImportImage(ctx context.Context, id, name string, from api.ImageContent, progress func(done, total int64)) error
	RecordDigest(ctx context.Context, spec *api.TaskSpec, id string) error
}

// fetch answers feature.CallFetchImage.
func (cfg Config) fetch(ctx context.Context, req *feature.FetchImage) (*feature.FetchedImage, error) {
	switch err := cfg.ensure(ctx, req); {
	case err == nil:
		return &feature.FetchedImage{}, nil
	case errors.Is(err, api.ErrRuntimeUnavailable):
		return nil, api.Errorf(api.CodeUnavailable, "%v", err)
	default:
		return &feature.FetchedImage{Lacks: err.Error()}, nil
	}
}

func (cfg Config) ensure(ctx context.Context, req *feature.FetchImage) error {
	if err := cfg.Engine.EnsureSandboxImage(ctx); err != nil {
		return err
	}
	spec := &api.TaskSpec{Image: req.Image, Pin: req.Pin, RegistryAuth: req.Auth}
	if req.Pull {
		return cfg.Engine.EnsureImage(ctx, spec)
	}
	err := cfg.Engine.FindImage(ctx, spec)
	if req.From == nil || !errors.Is(err, api.ErrImageNotHere) {
		return err
	}
	for i := range req.From.Nodes {
		if err = cfg.copyFrom(ctx, req, &req.From.Nodes[i]); err == nil {
			return nil
		}
	}
	return err
}

// copyFrom copies an image from another node, as a task's node does.
func (cfg Config) copyFrom(ctx context.Context, req *feature.FetchImage, from *api.Node) error {
	id, name := cmp.Or(req.From.ID, req.Pin.ID), req.Image
	if req.Untagged || id != req.Pin.ID {
		name = ""
	}
	if err := cfg.Engine.ImportImage(ctx, id, name, cfg.ImagesOf(from), func(int64, int64) {}); err != nil {
		return fmt.Errorf("copy it from %s: %w", from.Hostname, err)
	}
	if req.Pin.Digest == "" {
		return nil
	}
	return cfg.Engine.RecordDigest(ctx, &api.TaskSpec{Image: req.Image, Pin: req.Pin}, id)
}
