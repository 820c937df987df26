package docker

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/crash"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// runInitContainers runs a task's init containers one after the other, and returns the first failure. App
// describes the task's application, which exists already: so its image has filled the new volumes.
//
// An ended container stays until the task is removed, so a second call does not repeat it.
func (e *Engine) runInitContainers(ctx context.Context, t *api.Task, app client.ContainerCreateOptions) error {
	for i, c := range t.Spec.Lifecycle().PreStart {
		spec := t.Spec.InitImage(&c)
		image, err := e.localImage(ctx, &spec)
		if err == nil {
			err = e.runToEnd(ctx, t, e.cfg.initContainer(t, i, image, app))
		}
		if err != nil {
			return fmt.Errorf("pre_start, step %d with per_replica: %w", i+1, dockerd.ForUsers(err))
		}
	}
	return nil
}

// initContainer returns the options to create a task's init container with this index.
func (c *Config) initContainer(t *api.Task, index int, image string, app client.ContainerCreateOptions) client.ContainerCreateOptions {
	step, cfg, host := &t.Spec.Hooks.PreStart[index], *app.Config, *app.HostConfig
	cfg.Image, cfg.Labels, cfg.Healthcheck = image, c.labels(t, RoleInit), &container.HealthConfig{Test: []string{"NONE"}}
	cfg.Entrypoint, cfg.Cmd, cfg.User, cfg.WorkingDir = step.Entrypoint, step.Command, step.User, step.WorkingDir
	if slices.Equal(cfg.Entrypoint, []string{""}) {
		cfg.Entrypoint = []string{} // no entrypoint; nil would mean the image's
	}
	cfg.Env = slices.Clone(cfg.Env)
	for _, variable := range step.Env {
		name, _, _ := strings.Cut(variable, "=")
		cfg.Env = append(slices.DeleteFunc(cfg.Env, func(v string) bool { return v == name || strings.HasPrefix(v, name+"=") }), variable)
	}
	host.Privileged, host.CapAdd, host.ReadonlyRootfs = step.Privileged, step.CapAdd, step.ReadOnly
	return client.ContainerCreateOptions{Name: app.Name + ".pre-start-" + strconv.Itoa(index+1), Config: &cfg, HostConfig: &host}
}

// runToEnd starts a container unless it has been started, and returns an error unless it succeeds.
func (e *Engine) runToEnd(ctx context.Context, t *api.Task, opts client.ContainerCreateOptions) error {
	found, err := e.create(ctx, t, opts)
	if err != nil {
		return err
	}
	if found == nil || found.Status == container.StateCreated {
		if err := e.ownFiles(ctx, t, opts.Name); err != nil {
			return err
		}
		if _, err := e.cli().ContainerStart(ctx, opts.Name, client.ContainerStartOptions{}); err != nil {
			return err
		}
	}
	wait := e.cli().ContainerWait(ctx, opts.Name, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case err := <-wait.Error:
		return err
	case end := <-wait.Result:
		if end.StatusCode == 0 {
			return nil
		}
		return fmt.Errorf("exited with code %d%s", end.StatusCode, e.lastWords(ctx, opts.Name))
	}
}

// lastWords returns a colon and the end of a container's output, or "" if there is none.
func (e *Engine) lastWords(ctx context.Context, container string) string {
	secrets, err := e.secretValuesOf(ctx, container)
	out := crash.Output{Secrets: secrets}
	if err != nil || e.output(ctx, container, api.LogOptions{Tail: crash.Lines}, &out, &out) != nil {
		return ""
	}
	return strings.TrimSuffix(": "+out.Quote(), ": ")
}

// programs returns the containers of a task that run its user's programs: the application and the init containers.
func (e *Engine) programs(ctx context.Context, id api.TaskID) ([]container.Summary, error) {
	found, err := e.list(ctx, taskLabel(id))
	return slices.DeleteFunc(found, func(c container.Summary) bool { return c.Labels[LabelRole] == RoleSandbox }), err
}
