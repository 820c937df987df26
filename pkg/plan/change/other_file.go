package change

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// After a move from Swarm, users deploy the compose file that they had there. It may mean something else here.

// checkRespelledVolumes refuses a service that would exchange a volume for a new one whose name differs only in case.
func (p *Plan) checkRespelledVolumes() error {
	exists := func(volume string) bool {
		return slices.ContainsFunc(api.Sorted(p.after.Nodes), func(n *api.Node) bool { return n.Info.HasVolume(volume) })
	}
	for _, svc := range p.ChangedIn(taskSpec) {
		old := p.in.Snapshot.Services[svc.ID]
		if old == nil {
			continue
		}
		for _, was := range old.Spec.Task.Mounts {
			for _, m := range svc.Spec.Task.Mounts {
				respelled := m.Target == was.Target && m.Source != was.Source && strings.EqualFold(m.Source, was.Source)
				if respelled && was.NamedVolume() && (strings.Contains(m.Source, "{{") || exists(was.Source) && !exists(m.Source)) {
					return api.Errorf(api.CodeConflict, "service %s has its data in the volume %s, and would start with an empty %s: give the volume `name: %[2]s` in the compose file",
						svc.Spec.Name, was.Source, m.Source)
				}
			}
		}
	}
	return nil
}

// warnReread warns about variables that lose their quotes, or their end after a #. Swarm takes the lines of an env_file as they are.
func warnReread(old, next *api.ServiceSpec) []string {
	var names []string
	for _, variable := range next.Task.Env {
		name, value, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(old.Task.Env, func(was string) bool {
			return was == name+`="`+value+`"` || was == name+"='"+value+"'" || strings.HasPrefix(was, variable+" #")
		}) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("service %s: quotes or a comment are no longer a part of the value of %s. "+
		"To read an env_file as `docker stack deploy` does, give it `format: raw`", next.Name, some(names))}
}

// warnUnbound warns if a service that writes to a path of its node is no longer held on that node.
func warnUnbound(old, next *api.ServiceSpec) []string {
	namesNode := func(c api.Constraint) bool { return c.Key == "node.hostname" || c.Key == "node.id" }
	had := WritablePaths(old)
	paths := slices.DeleteFunc(WritablePaths(next), func(path string) bool { return !slices.Contains(had, path) })
	if len(paths) == 0 || next.Mode.Global() || !slices.ContainsFunc(old.Placement.Constraints, namesNode) || slices.ContainsFunc(next.Placement.Constraints, namesNode) {
		return nil
	}
	return []string{fmt.Sprintf("service %s loses the constraint for its node, and writes to %s there. "+
		"A task on another node does not find that data: keep the constraint, unless the nodes share the path", next.Name, some(paths))}
}
