package docker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// createSources creates the missing directories of t.Creates, and returns them. It first looks for the task's other paths:
// one of them may be a parent whose disk is missing, and must not come back empty.
func (e *Engine) createSources(ctx context.Context, t *api.Task) (created []string, _ error) {
	if len(t.Creates) == 0 {
		return nil, nil
	}
	for _, m := range t.Spec.Mounts {
		isSocket := m.IsDockerSocket() || m.IsClusterSocket() // the node puts its own in their place
		if m.Type == api.MountBind && !isSocket && !slices.Contains(t.Creates, m.Source) && isMissing(m.Source) {
			return nil, fmt.Errorf("bind source path does not exist: %s", m.Source)
		}
	}
	created = slices.DeleteFunc(slices.Clone(t.Creates), func(path string) bool { return !isMissing(path) })
	for _, path := range created {
		if err := e.CreateSource(ctx, path); err != nil {
			return nil, fmt.Errorf("create the directory of a bind mount: %w", err)
		}
	}
	return created, nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return os.IsNotExist(err)
}

// ownSources gives new directories to the user of a task's container, which must exist. A service that sets their owners
// under Compose runs only once, and not on each node that gets a directory for logs.
func (e *Engine) ownSources(ctx context.Context, t *api.Task, container string, created []string) error {
	if len(created) == 0 {
		return nil
	}
	runsAs, owners, err := e.runsAs(ctx, t, container)
	if err != nil {
		return err
	}
	for _, path := range created {
		if err := owners.chown(path, uint32(runsAs.Uid), uint32(runsAs.Gid)); err != nil {
			return fmt.Errorf("give %s to the user of the container: %w", path, err)
		}
	}
	return nil
}

// CreateSource creates the directory of a bind mount with its parents, as the engine does for
// `docker run -v`. They belong to the root user of containers.
func (e *Engine) CreateSource(ctx context.Context, path string) error {
	if err := nodeMounts.check(path); err != nil {
		return err
	}
	res, err := e.cli().Info(ctx, client.InfoOptions{})
	if err != nil {
		return dockerd.Wrap("docker info", err)
	}
	uid, gid := rootOf(res.Info.DockerRootDir)
	return createOwned(path, uid, gid)
}

// rootOf returns the node's IDs of the containers' root user. With userns-remap, the engine's directory
// is named after them: /var/lib/docker/165536.165536.
func rootOf(engineDir string) (uid, gid int) {
	if _, err := fmt.Sscanf(filepath.Base(engineDir), "%d.%d", &uid, &gid); err != nil {
		return 0, 0
	}
	return uid, gid
}

// createOwned creates a directory and its missing parents with an owner.
func createOwned(path string, uid, gid int) error {
	if parent := filepath.Dir(path); parent != path {
		if _, err := os.Stat(parent); os.IsNotExist(err) {
			if err := createOwned(parent, uid, gid); err != nil {
				return err
			}
		}
	}
	if err := os.Mkdir(path, 0o755); os.IsExist(err) {
		return nil // by another task
	} else if err != nil {
		return err
	}
	return os.Chown(path, uid, gid)
}
