package change

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

// checkSuccessors refuses to remove a serving service for a new one that takes its place, but fits on no
// node. Within one service, the orchestrator keeps the old task in that case. It also refuses if the rehearsal ends
// before the new service has a node.
func (p *Plan) checkSuccessors() error {
	var removed, created []*api.Service
	serving := sync.OnceValue(func() map[api.ServiceID]bool { return ServingIn(p.in.Snapshot) })
	for _, o := range p.Outcomes {
		switch {
		case o.Action == api.ActionCreated:
			created = append(created, o.Service)
		case o.Action == api.ActionRemoved && serving()[o.Service.ID]:
			removed = append(removed, o.Service)
		}
	}
	end := p.rehearsed
	for _, old := range removed {
		for _, next := range created {
			if !takesPlace(&next.Spec, &old.Spec) || end().serving[next.ID] {
				continue
			}
			tasks := find.Tasks(end().snap, next.ID)
			if i := slices.IndexFunc(tasks, scheduler.Unplaceable); i >= 0 {
				return api.Errorf(api.CodeConflict, "service %s would replace %s, but cannot start: %s. Nothing was changed: fix that, or first run `orch service rm %[2]s`",
					next.Spec.Name, old.Spec.Name, tasks[i].Reason)
			}
			if end().partial && wantsNode(next) && !slices.ContainsFunc(tasks, hasNode) {
				return api.Errorf(api.CodeConflict, "service %s would replace %s, but too many steps come before its start to foresee whether it fits on a node. "+
					"Nothing was changed: deploy the other changes first and wait for them, or first run `orch service rm %[2]s`", next.Spec.Name, old.Spec.Name)
			}
		}
	}
	return nil
}

// wantsNode reports whether a new service starts a task without a trigger.
func wantsNode(svc *api.Service) bool {
	return svc.Spec.Job == nil && svc.Spec.OnAddressChange == nil && (svc.Spec.Mode.Global() || svc.Spec.Replicas > 0)
}

func hasNode(t *api.Task) bool { return !t.IsPending() }

// takesPlace reports whether a new service has the image, a volume, a published port or a host name of an old one.
func takesPlace(next, old *api.ServiceSpec) bool {
	return ImageName(next.Task.Image) == ImageName(old.Task.Image) ||
		overlap(next.Task.Mounts, old.Task.Mounts, func(a, b api.Mount) bool { return a.NamedVolume() && a.Source == b.Source }) ||
		overlap(next.Ports, old.Ports, func(a, b api.Port) bool { return a.Published != 0 && a.Published == b.Published }) ||
		next.SharesHostName(old)
}

func overlap[T any](a, b []T, same func(T, T) bool) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.ContainsFunc(b, func(y T) bool { return same(x, y) }) })
}

// ImageName returns the last part of an image's name, without tag and digest.
func ImageName(image string) string {
	name, _, _ := strings.Cut(image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return name
}
