package docker

import (
	"context"
	"io"
	"io/fs"
	"path"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Stat describes a path in a task. It follows a symbolic link.
func (e *Engine) Stat(ctx context.Context, id api.TaskID, name string) (api.PathInfo, error) {
	container, done, err := e.openFiles(ctx, id)
	if err != nil {
		return api.PathInfo{}, err
	}
	defer done()
	info := api.PathInfo{Path: name}
	for range 10 {
		res, err := e.cli().ContainerStatPath(ctx, container, client.ContainerStatPathOptions{Path: info.Path})
		if cerrdefs.IsNotFound(err) {
			return info, nil
		}
		if err != nil {
			return info, dockerd.ForUsers(err)
		}
		if res.Stat.Mode&fs.ModeSymlink == 0 {
			info.Exists, info.Dir = true, res.Stat.Mode.IsDir()
			return info, nil
		}
		target := res.Stat.LinkTarget
		if !path.IsAbs(target) {
			target = path.Join(path.Dir(path.Clean(info.Path)), target)
		}
		info.Path = target
	}
	return info, api.Errorf(api.CodeInvalid, "%s: too many symbolic links", name)
}

// ReadFiles returns an archive of a path in a task.
func (e *Engine) ReadFiles(ctx context.Context, id api.TaskID, name string) (api.PathInfo, io.ReadCloser, error) {
	container, done, err := e.openFiles(ctx, id)
	if err != nil {
		return api.PathInfo{}, nil, err
	}
	defer done() // the engine has mounted everything when it answers
	if err := e.refuseTmpfs(ctx, container, name); err != nil {
		return api.PathInfo{}, nil, err
	}
	res, err := e.cli().CopyFromContainer(ctx, container, client.CopyFromContainerOptions{SourcePath: name})
	if cerrdefs.IsNotFound(err) {
		return api.PathInfo{}, nil, api.Errorf(api.CodeNotFound, "the task has no file %s", name)
	}
	return api.PathInfo{Path: name, Exists: true, Dir: res.Stat.Mode.IsDir()}, res.Content, dockerd.ForUsers(err)
}

// WriteFiles unpacks an archive into a directory of a task. Without owners, the files keep the archive's owners.
func (e *Engine) WriteFiles(ctx context.Context, id api.TaskID, dir string, owners bool, archive io.Reader) error {
	app, err := e.applicationOf(ctx, id)
	if err != nil {
		return err
	}
	if hasExited(app) {
		return api.Errorf(api.CodeConflict, "the task has ended and never starts again: files can only be copied from it")
	}
	if err := e.refuseTmpfs(ctx, app.ID, dir); err != nil {
		return err
	}
	_, err = e.cli().CopyToContainer(ctx, app.ID, client.CopyToContainerOptions{DestinationPath: dir, Content: archive, CopyUIDGID: owners})
	if cerrdefs.IsNotFound(err) {
		return api.Errorf(api.CodeNotFound, "the task has no directory %s", dir)
	}
	return dockerd.ForUsers(err)
}

// refuseTmpfs refuses a path on a tmpfs. The engine would copy from or to the directory that the tmpfs hides.
func (e *Engine) refuseTmpfs(ctx context.Context, container, name string) error {
	res, err := e.cli().ContainerInspect(ctx, container, client.ContainerInspectOptions{})
	if err != nil {
		return dockerd.ForUsers(err)
	}
	isTmpfs := map[string]bool{"/dev/shm": true} // by mount point
	for at := range res.Container.HostConfig.Tmpfs {
		isTmpfs[path.Clean(at)] = true
	}
	for _, m := range res.Container.Mounts {
		isTmpfs[path.Clean(m.Destination)] = m.Type == mount.TypeTmpfs
	}
	for at := path.Join("/", name); at != "/"; at = path.Dir(at) {
		if tmpfs, mounted := isTmpfs[at]; tmpfs {
			return api.Errorf(api.CodeInvalid, "%s is a tmpfs, whose files the Docker Engine cannot copy: pipe them through `orch exec -T`, with cat or tar", at)
		} else if mounted {
			break
		}
	}
	return nil
}
