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
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// tellResources adds the generic resources that t reserves to its environment, in Docker Swarm's form:
// DOCKER_RESOURCE_<KIND> has their names, such as GPU-1,GPU-2, or their number if the engine gives them
// no names. Two running tasks on this node never get the same name. The caller must call unlock when
// the container exists.
func (e *Engine) tellResources(ctx context.Context, t *api.Task, cfg *container.Config) (unlock func(), err error) {
	if len(t.Spec.Reservations.Generic) == 0 {
		return func() {}, nil
	}
	if unlock, err = e.naming.Lock(ctx, ""); err != nil {
		return nil, err
	}
	free, err := e.freeResources(ctx, t.ID)
	if err != nil {
		unlock()
		return nil, dockerd.Wrap("look up generic resources", err)
	}
	cfg.Env = slices.Clone(cfg.Env)
	for _, kind := range api.SortedKeys(t.Spec.Reservations.Generic) {
		n := t.Spec.Reservations.Generic[kind]
		value := strconv.FormatInt(n, 10)
		if names, named := free[kind]; named {
			if int64(len(names)) < n {
				unlock()
				return nil, fmt.Errorf("the task reserves %d %s, but the node has only %d free", n, kind, len(names))
			}
			value = strings.Join(names[:n], ",")
			cfg.Labels[LabelResource+kind] = value
		}
		cfg.Env = append(cfg.Env, "DOCKER_RESOURCE_"+strings.ToUpper(kind)+"="+value)
	}
	return unlock, nil
}

// blankResourceLabels overrides an image's labels that would mark resources as taken. The engine copies an image's
// labels to its containers, and a deployer may run any image.
func blankResourceLabels(cfg *container.Config, ofImage map[string]string) {
	for key := range ofImage {
		if _, isSet := cfg.Labels[key]; !isSet && strings.HasPrefix(key, LabelResource) {
			cfg.Labels[key] = ""
		}
	}
}

// freeResources returns, by kind, the names of the engine's generic resources that no other task uses.
// Kinds without names are missing.
func (e *Engine) freeResources(ctx context.Context, id api.TaskID) (map[string][]string, error) {
	res, err := e.cli().Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, err
	}
	tasks, err := e.list(ctx, LabelRole+"="+RoleTask)
	if err != nil {
		return nil, err
	}
	free := map[string][]string{}
	for _, r := range res.Info.GenericResources {
		if named := r.NamedResourceSpec; named != nil {
			free[named.Kind] = append(free[named.Kind], named.Value)
		}
	}
	for _, c := range tasks {
		if c.Labels[LabelTask] == string(id) || c.State == container.StateExited || c.State == container.StateDead {
			continue
		}
		for kind := range free {
			taken := strings.Split(c.Labels[LabelResource+kind], ",")
			free[kind] = slices.DeleteFunc(free[kind], func(name string) bool { return slices.Contains(taken, name) })
		}
	}
	return free, nil
}
