package volumes

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// placeFinder answers feature.CallPlaceFiles.
type placeFinder struct {
	// volumePath is Config.VolumePath.
	volumePath func(ctx context.Context, name string) (string, error)
	// busy admits one call at a time, as in pathFinder.
	busy chan struct{}
}

func (f placeFinder) placeFiles(ctx context.Context, place *database.Place) (*feature.PlaceFiles, error) {
	if place.Shared {
		return nil, api.Errorf(api.CodeInvalid, "volume %s is on a file server, and only its tasks mount it", place.Volume)
	}
	select {
	case f.busy <- struct{}{}:
		defer func() { <-f.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	dir := place.Path
	if place.Volume != "" {
		root, err := f.volumePath(ctx, place.Volume)
		if api.CodeOf(err) == api.CodeNotFound {
			return &feature.PlaceFiles{}, nil
		}
		if err != nil {
			return nil, err
		}
		dir = filepath.Join(root, filepath.Clean("/"+place.Path))
	}
	has, err := tree.HasData(ctx, resolve(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return &feature.PlaceFiles{HasFiles: has && err == nil}, nil
}
