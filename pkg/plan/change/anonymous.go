package change

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// warnAnonymous warns about a changed service whose tasks lose the data in anonymous volumes if they move
// later. snap is the state before the change.
func warnAnonymous(snap *api.Snapshot, svc *api.Service) []string {
	// A task that waits for the node of its named volume finds its anonymous volumes there, too.
	staysFor := func(m api.Mount) bool { return isWaitedFor(m) && api.Mirrors.Encoded(snap)[m.Source] == nil }
	stays := slices.ContainsFunc(svc.Spec.Task.Mounts, staysFor) || len(home.Of(snap, svc, 1)) > 0
	if stays || svc.Spec.Mode.Global() || svc.Spec.Task.Attended != nil {
		return nil
	}
	targets := anonymousTargets(&svc.Spec, find.Tasks(snap, svc.ID))
	targets = slices.DeleteFunc(targets, func(target string) bool { return replacesAnonymous(&svc.Spec.Task, target) })
	if len(targets) == 0 || len(find.Candidates(snap, &svc.Spec)) < 2 {
		return nil
	}
	return []string{fmt.Sprintf("service %s keeps data in anonymous volumes (%s): a task that moves to another node starts with empty ones; declare a named volume for data that you need",
		svc.Spec.Name, strings.Join(targets, ", "))}
}

// isWaitedFor reports whether a task waits for the node that has the volume. A volume that
// is named after its node exists on every node.
func isWaitedFor(m api.Mount) bool {
	return m.Type == api.MountVolume && m.Source != "" && !m.Shared && !strings.Contains(m.Source, "Node.")
}

// anonymousTargets returns the mount points of a service's anonymous volumes: the volumes in its spec, and those of its
// running tasks that may have files. It leaves out a volume inside a bind mount, such as /app/node_modules in /app:
// that volume only has the image's own files.
func anonymousTargets(spec *api.ServiceSpec, tasks []*api.Task) (targets []string) {
	for _, m := range spec.Task.Mounts {
		if m.Type == api.MountVolume && m.Source == "" {
			targets = append(targets, m.Target)
		}
	}
	for _, t := range tasks {
		if t.IsLive() {
			targets = append(targets, t.Status.AnonymousData().All()...)
		}
	}
	targets = slices.DeleteFunc(targets, func(target string) bool {
		return slices.ContainsFunc(spec.Task.Mounts, func(m api.Mount) bool { return isBind(m) && strings.HasPrefix(target, path.Clean(m.Target)+"/") })
	})
	slices.Sort(targets)
	return slices.Compact(targets)
}
