package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"github.com/moby/sys/user"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

var numericUser = regexp.MustCompile(`^[0-9]+:[0-9]+$`)

// ownFiles gives secrets and configs to the user that one of the task's containers runs as. That
// container must exist and not run yet.
func (e *Engine) ownFiles(ctx context.Context, t *api.Task, container string) error {
	ofTask := func(f api.FileRef) bool { return f.TaskUser || f.TaskGroup }
	if !slices.ContainsFunc(t.Spec.Files, ofTask) {
		return nil
	}
	runsAs, owners, err := e.runsAs(ctx, t, container)
	if err != nil {
		return err
	}
	for i, ref := range t.Spec.Files {
		if !ofTask(ref) {
			continue
		}
		if ref.TaskUser {
			ref.UID = uint32(runsAs.Uid)
		}
		if ref.TaskGroup {
			ref.GID = uint32(runsAs.Gid)
		}
		if err := owners.chown(e.cfg.filePath(t.ID, i), ref.UID, ref.GID); err != nil {
			return fmt.Errorf("give the %s %s to the user of the container: %w", ref.Class, ref.Name, err)
		}
	}
	return nil
}

// runsAs returns the user of one of a task's containers, and how the node calls the task's users.
func (e *Engine) runsAs(ctx context.Context, t *api.Task, container string) (*user.ExecUser, owners, error) {
	res, err := e.cli().ContainerInspect(ctx, container, client.ContainerInspectOptions{})
	if err != nil {
		return nil, owners{}, err
	}
	found, err := e.userOf(ctx, res.Container.ID, res.Container.Config.User)
	if err != nil {
		return nil, owners{}, err
	}
	onNode, err := e.ownersOf(ctx, t)
	return found, onNode, err
}

// userOf returns the IDs of a container's user, which may be named as in /etc/passwd and /etc/group of
// the container. For a user that does not exist it returns root: the engine refuses to start such a
// container, and says why.
func (e *Engine) userOf(ctx context.Context, container, name string) (*user.ExecUser, error) {
	var passwd, group []byte
	if name != "" && !numericUser.MatchString(name) {
		var err error
		if passwd, err = e.readIn(ctx, container, "/etc/passwd"); err != nil {
			return nil, err
		}
		if group, err = e.readIn(ctx, container, "/etc/group"); err != nil {
			return nil, err
		}
	}
	found, err := user.GetExecUser(name, nil, bytes.NewReader(passwd), bytes.NewReader(group))
	if err != nil {
		return &user.ExecUser{}, nil
	}
	return found, nil
}

// readIn returns the content of a file in a container, nothing if it does not exist.
func (e *Engine) readIn(ctx context.Context, container, path string) ([]byte, error) {
	stat, err := e.cli().ContainerStatPath(ctx, container, client.ContainerStatPathOptions{Path: path})
	if err == nil && stat.Stat.LinkTarget != "" {
		path = stat.Stat.LinkTarget
	}
	var res client.CopyFromContainerResult
	if err == nil {
		res, err = e.cli().CopyFromContainer(ctx, container, client.CopyFromContainerOptions{SourcePath: path})
	}
	if cerrdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, dockerd.Wrap("read "+path+" of the image", err)
	}
	defer res.Content.Close()
	archive := tar.NewReader(res.Content)
	if _, err := archive.Next(); err != nil {
		return nil, fmt.Errorf("read %s of the image: %w", path, err)
	}
	const most = 4 << 20
	return io.ReadAll(io.LimitReader(archive, most))
}
