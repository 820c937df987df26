package change

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// warnUnlabelled warns about a service's bind mounts with the option z or Z, if a node with SELinux suits the service.
// orch labels no such path. On other nodes the option has no effect with docker compose either.
func (d Deploy) warnUnlabelled(p *Plan, spec *api.ServiceSpec) {
	var paths []string
	for _, m := range spec.Task.Mounts {
		if m.Type == api.MountBind && slices.Contains(d.Relabel, m.Source) {
			paths = append(paths, m.Source)
		}
	}
	if len(paths) == 0 {
		return
	}
	var nodes []string
	for _, n := range api.Sorted(p.after.Nodes) {
		if n.Info.SELinux && find.Suits(&spec.Placement, n) {
			nodes = append(nodes, n.Hostname)
		}
	}
	if len(nodes) > 0 {
		p.Warn("service %s: orch ignores the mount options z and Z, so SELinux may refuse access to %s on %s; label each path there with `chcon -R -t container_file_t PATH`",
			spec.Name, some(paths), some(nodes))
	}
}
