package deployers

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// The engine gets a path as it is written, and the kernel follows symbolic links before "..". So such a path may lead
// anywhere, although it looks like a granted one after path.Clean. No grant allows it.

const readOnlySuffix = ":ro"

// goesUp reports whether a path has the part "..", also if its placeholders are empty.
func goesUp(p string) bool {
	blank := (&api.Task{ServiceName: "service"}).Fill(p, &api.Node{})
	return slices.Contains(strings.Split(p, "/"), "..") || slices.Contains(strings.Split(blank, "/"), "..")
}

// plain refuses a path whose text does not show what a grant would have to name. It reports whether the path is plain.
func (j *judge) plain(p string) bool {
	switch {
	case goesUp(p):
		j.refuse("use %s: write it without ..", p)
	case strings.HasSuffix(path.Clean(p), readOnlySuffix):
		j.refuse("use %s, whose name ends like a grant for reading: choose another name", p)
	default:
		return true
	}
	return false
}

// nodePath needs the grant of exactly this path. use completes "the user may not".
func (j *judge) nodePath(p string, readOnly bool, use string) {
	if !j.plain(p) {
		return
	}
	granted := path.Clean(p)
	if readOnly {
		granted += readOnlySuffix
	}
	j.need(api.GrantPath.Of(granted), "%s", use)
}

// pathsOf returns the texts of a task that a node uses in its own paths. These include a volume's name and its subpath.
func pathsOf(t *api.TaskSpec) (paths []string) {
	for _, m := range t.Mounts {
		paths = append(paths, m.Source, m.Subpath, m.DriverOptions["device"])
	}
	for _, d := range t.Options().Devices {
		paths = append(paths, d.Source)
	}
	return paths
}

// plainPaths refuses the paths of a task that are not plain.
func (j *judge) plainPaths(t *api.TaskSpec) {
	for _, p := range pathsOf(t) {
		j.plain(p)
	}
}

// pathWarnings names the services of deployers' stacks with a path that goes up. An earlier version may have accepted
// the path. The leader still replaces the tasks of such a service, because only an admin knows whether it is meant.
func pathWarnings(snap *api.Snapshot) (warnings []string) {
	for _, svc := range find.Services(snap, "") {
		deploys := func(u api.User) bool { return u.Scope != nil && slices.Contains(u.Scope.Stacks, svc.Stack) }
		paths := pathsOf(&svc.Spec.Task)
		if at := slices.IndexFunc(paths, goesUp); at >= 0 && slices.ContainsFunc(snap.Cluster.Users, deploys) {
			warnings = append(warnings, fmt.Sprintf("service %s of a deployer's stack uses %s, which may lead to any path of its node", svc.Spec.Name, paths[at]))
		}
	}
	return warnings
}

// startsAgain judges new tasks of a stored spec, as after a restart. They need no grant. But an earlier version may have
// stored a path that is not plain, and each new task resolves it anew. svc is nil if the lookup has failed.
func (j *judge) startsAgain(svc *api.Service) {
	if svc == nil {
		return
	}
	defer j.about(svc.Spec.Name)()
	j.plainPaths(&svc.Spec.Task)
	j.reused = append(j.reused, namedVolumes(&svc.Spec)...)
}

// getsVolumes has the nodes asked about the volumes of a spec that no request has. Limits.Judge covers the rest of the spec.
func (j *judge) getsVolumes(s *api.ServiceSpec) { j.mounted = append(j.mounted, namedVolumes(s)...) }

func namedVolumes(s *api.ServiceSpec) (names []string) {
	for _, m := range s.Task.Mounts {
		if m.NamedVolume() {
			names = append(names, m.Source)
		}
	}
	return names
}
