package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// The functions of this file take the names that specs use for volumes.

// VolumePath returns the directory with a volume's content. It fails with api.CodeNotFound, or with
// api.CodeInvalid for a volume with another driver or with options.
func (e *Engine) VolumePath(ctx context.Context, name string) (string, error) {
	res, err := e.cli().VolumeInspect(ctx, e.cfg.volumeName(name), client.VolumeInspectOptions{})
	if cerrdefs.IsNotFound(err) {
		return "", api.Errorf(api.CodeNotFound, "volume %s does not exist on this node", name)
	}
	if err != nil {
		return "", dockerd.Wrap("inspect volume "+name, err)
	}
	return contentPath(name, &res.Volume)
}

func contentPath(name string, v *volume.Volume) (string, error) {
	const advice = "so its content is not in Docker's directory. Back it up or move it with the tools of its storage"
	switch {
	case v.Driver != "local":
		return "", api.Errorf(api.CodeInvalid, "volume %s has the driver %s, %s", name, v.Driver, advice)
	case len(v.Options) > 0:
		return "", api.Errorf(api.CodeInvalid, "volume %s has driver_opts, %s", name, advice)
	}
	return v.Mountpoint, nil
}

// CreateVolume creates a volume as a task's mount would, unless it exists. It returns the volume's VolumePath.
func (e *Engine) CreateVolume(ctx context.Context, name, stack string, labels map[string]string) (string, error) {
	res, err := e.cli().VolumeCreate(ctx, client.VolumeCreateOptions{ // returns an existing volume unchanged
		Name:   e.cfg.volumeName(name),
		Labels: e.cfg.volumeLabels(&api.Task{Stack: stack}, &api.Mount{Source: name, Labels: labels}),
	})
	if err != nil {
		return "", dockerd.Wrap("create volume "+name, err)
	}
	return contentPath(name, &res.Volume)
}

// createSubpaths creates the directories that a task mounts of scratch volumes, which start empty. The engine
// refuses a missing subpath.
func (e *Engine) createSubpaths(ctx context.Context, t *api.Task) error {
	for _, m := range t.Spec.Mounts {
		if m.Subpath == "" || !strings.HasPrefix(m.Source, api.ScratchPrefix) {
			continue
		}
		dir, err := e.VolumePath(ctx, m.Source)
		if err != nil {
			return err
		}
		root, err := os.OpenRoot(dir)
		if err == nil {
			err = errors.Join(root.MkdirAll(m.Subpath, 0o755), root.Close())
		}
		if err != nil {
			return fmt.Errorf("create the subpath %s of volume %s: %w", m.Subpath, m.Source, err)
		}
	}
	return nil
}

// RemoveVolume removes a volume, its guard, and the exited containers of this node's tasks that have it. If another
// container has the volume, it removes nothing and fails with api.CodeConflict. A missing volume is no error.
func (e *Engine) RemoveVolume(ctx context.Context, name string) error {
	op := "remove volume " + name
	holders, err := e.holders(ctx, []string{name})
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	var others []string
	for _, h := range holders {
		if h.Task == "" || !h.hasEnded() {
			others = append(others, h.Container+" ("+string(h.state)+")")
		}
	}
	if len(others) > 0 {
		return api.Errorf(api.CodeConflict, "volume %s is in use by container %s; remove the container first", name, strings.Join(others, ", "))
	}
	for _, h := range holders {
		// The event of the removal makes the agent remove the rest of the task, as after `docker container prune`.
		e.keepOutput(ctx, h.Task, h.id)
		if err := e.remove(ctx, h.id); err != nil {
			return dockerd.Wrap(op, err)
		}
	}
	unlock, err := e.guarding.Lock(ctx, name)
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	defer unlock()
	if err := e.removeGuard(ctx, name); err != nil {
		return dockerd.Wrap(op, err)
	}
	_, err = e.cli().VolumeRemove(ctx, e.cfg.volumeName(name), client.VolumeRemoveOptions{})
	switch {
	case cerrdefs.IsNotFound(err):
		return nil
	case cerrdefs.IsConflict(err): // a container was created meanwhile
		return api.Errorf(api.CodeConflict, "%s: %v", op, dockerd.ForUsers(err))
	}
	return dockerd.Wrap(op, err)
}

// VolumeUsers returns the running, paused and restarting containers that have one of the volumes.
func (e *Engine) VolumeUsers(ctx context.Context, names []string) ([]api.VolumeUser, error) {
	holders, err := e.holders(ctx, names)
	var users []api.VolumeUser
	for _, h := range holders {
		if h.runs() {
			users = append(users, h.VolumeUser)
		}
	}
	return users, dockerd.Wrap("list the containers of volumes", err)
}

// holder is a container, in any state, that has a volume.
type holder struct {
	api.VolumeUser
	id    string
	state container.ContainerState
}

func (h holder) runs() bool { return h.state != container.StateCreated && !h.hasEnded() }

func (h holder) hasEnded() bool {
	return h.state == container.StateExited || h.state == container.StateDead || h.state == container.StateRemoving
}

// holders returns one entry for each pair of a volume and a container, sorted by their names. Guards are left out.
func (e *Engine) holders(ctx context.Context, names []string) ([]holder, error) {
	if len(names) == 0 { // an empty filter selects all containers
		return nil, nil
	}
	filter := client.Filters{}
	for _, name := range names {
		filter.Add("volume", e.cfg.volumeName(name))
	}
	res, err := e.cli().ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filter})
	if err != nil {
		return nil, err
	}
	res.Items = slices.DeleteFunc(res.Items, func(c container.Summary) bool { return isGuard(c.Labels) && e.cfg.owns(c.Labels) })
	slices.SortFunc(res.Items, func(a, b container.Summary) int { return cmp.Compare(containerName(&a), containerName(&b)) })
	var found []holder
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		for _, c := range res.Items {
			h, has := holder{VolumeUser: api.VolumeUser{Volume: name, Container: containerName(&c)}, id: c.ID, state: c.State}, false
			if e.cfg.owns(c.Labels) {
				h.Task = api.TaskID(c.Labels[LabelTask])
			}
			for _, m := range c.Mounts {
				if m.Type == mount.TypeVolume && m.Name == e.cfg.volumeName(name) {
					has, h.Writes = true, h.Writes || m.RW
				}
			}
			if has {
				found = append(found, h)
			}
		}
	}
	return found, nil
}

func containerName(c *container.Summary) string {
	for _, name := range c.Names {
		if strings.Count(name, "/") == 1 { // the others are links
			return strings.TrimPrefix(name, "/")
		}
	}
	return c.ID
}
