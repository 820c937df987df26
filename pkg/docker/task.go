package docker

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// StartTask starts the application in the task's sandbox, which must run. A task runs once:
// an application that runs or has exited is left alone. The error is the cause without an
// operation, because users see it next to the task's name.
func (e *Engine) StartTask(ctx context.Context, t *api.Task) error {
	image, err := e.localImage(ctx, &t.Spec)
	if err != nil {
		return err
	}
	// Older engines ignore Subpath and would mount the whole volume.
	if api := e.cli().ClientVersion(); slices.ContainsFunc(t.Spec.Mounts, hasSubpath) && versions.LessThan(api, "1.45") {
		return errors.New("mounting a part of a volume (subpath) needs Docker 26 or newer on this node")
	}
	if err := nodeMounts.checkTask(t); err != nil {
		return err
	}
	created, err := e.createSources(ctx, t)
	if err != nil {
		return err
	}
	if err := e.createSubpaths(ctx, t); err != nil {
		return err
	}
	opts, err := e.cfg.application(t, image)
	if err != nil {
		return err
	}
	if err := e.cfg.addSecretVariables(t, opts.Config); err != nil {
		return err
	}
	if err := e.fitCPULimit(ctx, &opts.HostConfig.Resources); err != nil {
		return err
	}
	if err := e.limitLog(ctx, t, &opts.HostConfig.LogConfig); err != nil {
		return dockerd.ForUsers(err)
	}
	inspected, err := e.cli().ImageInspect(ctx, image)
	if err != nil {
		return dockerd.Wrap("inspect image "+image, err)
	}
	if built := inspected.Config; built != nil {
		opts.HostConfig.Mounts = append(opts.HostConfig.Mounts, e.imageMounts(t, built.Volumes, opts.HostConfig.Mounts)...)
		blankResourceLabels(opts.Config, built.Labels)
	}
	confined, err := e.hasSELinux(ctx)
	if confined {
		err = e.cfg.askForLabels(t, opts.HostConfig)
	}
	if err != nil {
		return err
	}
	unlock, err := e.tellResources(ctx, t, opts.Config)
	if err != nil {
		return err
	}
	found, err := e.create(ctx, t, opts)
	unlock()
	if err != nil {
		return dockerd.ForUsers(err)
	}
	if err := e.ownSources(ctx, t, opts.Name, created); err != nil {
		return dockerd.ForUsers(err)
	}
	if found != nil && found.Status != container.StateCreated || t.Spec.Attended != nil { // Attend starts it
		return nil
	}
	if err := e.runInitContainers(ctx, t, opts); err != nil {
		return err
	}
	if err := e.ownFiles(ctx, t, opts.Name); err != nil {
		return dockerd.ForUsers(err)
	}
	_, err = e.cli().ContainerStart(ctx, opts.Name, client.ContainerStartOptions{})
	return dockerd.ForUsers(err)
}

// RestartTask starts the task's exited application again, with the same files and volumes. The sandbox
// must run. An application that runs is left alone.
func (e *Engine) RestartTask(ctx context.Context, t *api.Task) error {
	if err := nodeMounts.checkTask(t); err != nil {
		return err
	}
	op := "restart task " + string(t.ID)
	res, err := e.cli().ContainerInspect(ctx, taskName(t), client.ContainerInspectOptions{})
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	if err := e.awaitRepeatedExit(ctx, &res.Container); err != nil {
		return dockerd.Wrap(op, err)
	}
	e.outOfMemory.Delete(res.Container.ID)
	_, err = e.cli().ContainerStart(ctx, res.Container.ID, client.ContainerStartOptions{})
	return dockerd.Wrap(op, err)
}

func hasSubpath(m api.Mount) bool { return m.Subpath != "" }

// StopTask sends the application its stop signal and, after grace (rounded up to seconds),
// SIGKILL. It returns when the application has exited. An application that never ran or was
// removed is no error. The sandbox stays. The engine completes the stop even if ctx ends.
func (e *Engine) StopTask(ctx context.Context, id api.TaskID, grace time.Duration) error {
	op := "stop task " + string(id)
	defer e.beginStop(id)()
	found, err := e.programs(ctx, id)
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	for _, c := range found {
		_, err := e.cli().ContainerStop(ctx, c.ID, client.ContainerStopOptions{Timeout: new(seconds(grace))})
		if err != nil && !cerrdefs.IsNotFound(err) {
			return dockerd.Wrap(op, err)
		}
	}
	return nil
}

// EndTask kills the task's application and removes one that was created but not started.
// Afterwards nothing of the task runs or can be started.
func (e *Engine) EndTask(ctx context.Context, id api.TaskID) error {
	op := "end task " + string(id)
	found, err := e.programs(ctx, id)
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	for _, c := range found {
		switch c.State {
		case container.StateCreated:
			_, err = e.cli().ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true})
		case container.StateRunning, container.StatePaused, container.StateRestarting:
			_, err = e.cli().ContainerKill(ctx, c.ID, client.ContainerKillOptions{Signal: "KILL"})
		}
		if err != nil && !cerrdefs.IsNotFound(err) && !cerrdefs.IsConflict(err) { // conflict: it has just exited
			return dockerd.Wrap(op, err)
		}
	}
	return nil
}

// RemoveTask kills the task and removes its containers and files. Volumes and the
// output stay.
func (e *Engine) RemoveTask(ctx context.Context, id api.TaskID) error {
	op := "remove task " + string(id)
	found, err := e.list(ctx, taskLabel(id))
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	for _, c := range found {
		if c.Labels[LabelRole] == RoleTask {
			e.keepOutput(ctx, id, c.ID)
		}
	}
	defer e.pruneAfterRemoval()
	e.ended.forget(id)
	return dockerd.Wrap(op, e.removeParts(ctx, id, found))
}

// removeParts removes these containers of a task, and the task's files.
func (e *Engine) removeParts(ctx context.Context, id api.TaskID, containers []container.Summary) error {
	if err := e.removeAll(ctx, containers); err != nil {
		return err
	}
	e.attended.Delete(id)
	e.files.forget(id)
	if err := e.RemoveFiles(id); err != nil {
		return err
	}
	unlock, err := e.standIns.Lock(ctx, string(id))
	if err != nil {
		return err
	}
	defer unlock()
	return os.RemoveAll(e.cfg.taskDir(id))
}

// Purge removes all containers of this node, the tasks' files, anonymous volumes and the
// kept output. Named volumes stay.
func (e *Engine) Purge(ctx context.Context) error {
	found, err := e.list(ctx)
	if err != nil {
		return dockerd.Wrap("purge containers", err)
	}
	// Continue after an error.
	return dockerd.Wrap("purge containers", errors.Join(e.removeAll(ctx, found), e.purgeAnonymous(ctx), e.sweepFiles(),
		os.RemoveAll(e.cfg.tasksDir()), e.purgeOutput(), e.purgeWholeLogs(ctx)))
}

// list returns this node's containers that have all the labels (KEY=VALUE).
func (e *Engine) list(ctx context.Context, labels ...string) ([]container.Summary, error) {
	res, err := e.cli().ContainerList(ctx, client.ContainerListOptions{All: true, Filters: e.cfg.filter(labels...)})
	return res.Items, err
}

// removeAll removes applications, then sandboxes. It removes only a few at a time, because
// Raft writes to the same disk.
func (e *Engine) removeAll(ctx context.Context, containers []container.Summary) error {
	var err error
	for _, sandboxes := range []bool{false, true} {
		var g errgroup.Group
		g.SetLimit(4)
		for _, c := range containers {
			if (c.Labels[LabelRole] == RoleSandbox) == sandboxes {
				g.Go(func() error { return e.remove(ctx, c.ID) })
			}
		}
		err = errors.Join(err, g.Wait())
	}
	return err
}

func (e *Engine) remove(ctx context.Context, id string) error {
	_, err := e.cli().ContainerRemove(ctx, id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	if cerrdefs.IsConflict(err) { // a removal is in progress: wait for it
		wait := e.cli().ContainerWait(ctx, id, client.ContainerWaitOptions{Condition: container.WaitConditionRemoved})
		select {
		case end := <-wait.Result:
			if end.Error == nil {
				return nil
			}
			err = errors.New(end.Error.Message)
		case err = <-wait.Error:
		}
	}
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}
