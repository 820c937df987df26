package docker

import (
	"context"
	"fmt"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// SourcePath returns the node's path with the files of an import's source.
func (e *Engine) SourcePath(ctx context.Context, s api.ImportSource) (string, error) {
	if s.Owner == "" {
		return s.Path, nodeMounts.check(s.Path) // without its disk, the path would be an empty directory
	}
	name, _ := e.cfg.anonymousVolume(&api.Task{ServiceID: s.Owner, Slot: 1}, &api.Mount{Target: s.Path})
	res, err := e.cli().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if cerrdefs.IsNotFound(err) {
		return "", api.Errorf(api.CodeNotFound, "%v does not exist", s)
	}
	if err != nil {
		return "", dockerd.Wrap("inspect "+s.String(), err)
	}
	return contentPath(name, &res.Volume)
}

// KeepStamp makes a volume's stamp apply to the directory that has just replaced its content. A volume without a stamp
// gets none.
func (e *Engine) KeepStamp(ctx context.Context, name string) error {
	res, err := e.cli().VolumeInspect(ctx, e.cfg.volumeName(name), client.VolumeInspectOptions{})
	if err != nil {
		return dockerd.Wrap("inspect volume "+name, err)
	}
	stamping.Lock()
	defer stamping.Unlock()
	file, has := e.cfg.readStamp(&res.Volume)
	if !has {
		return nil
	}
	content, _ := lookAtContent(&res.Volume)
	file.Directory, file.Former = content.id, 0
	if err := writeStamp(stampPath(&res.Volume), file); err != nil {
		return fmt.Errorf("note the generation of volume %s: %w", name, err)
	}
	return nil
}
