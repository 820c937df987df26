package change

import (
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// ties are the names by which the planners get from the rehearsed services to other ones. A planner that starts to read
// another service for a new reason needs a tie here. TestPartEqualsWhole compares the results.
type ties struct {
	services map[string]bool // rehearsed ones, their dependencies and their owners
	volumes  map[string]bool
	prefixes map[string]bool // of the names of volumes with placeholders
	paths    map[string]bool // of bind mounts, which also tie those around and below them
	files    map[string]bool // of tasks: an update on hold repeats a task only while its files exist
}

// anyPath stands for all directories of database servers that can have more than one name, such as bind mounts.
const anyPath = "/"

func newTies(volumes []string) *ties {
	t := &ties{services: map[string]bool{}, volumes: map[string]bool{}, prefixes: map[string]bool{}, paths: map[string]bool{}, files: map[string]bool{}}
	for _, name := range volumes {
		t.volumes[name] = true
	}
	return t
}

// add adds the ties of a service before and after the plan. Both may be nil.
func (t *ties) add(old, next *api.Service, tasks []*api.Task) {
	for _, svc := range []*api.Service{old, next} {
		if svc == nil {
			continue
		}
		t.addSpec(&svc.Spec)
		if svc.Previous != nil {
			t.addSpec(svc.Previous)
		}
	}
	for _, task := range tasks {
		t.services[task.ServiceName] = true
		t.addTaskSpec(&task.Spec)
		for _, f := range task.Spec.Files {
			if task.HasEnded() {
				t.files[f.Name] = true
			}
		}
	}
}

func (t *ties) addSpec(spec *api.ServiceSpec) {
	t.services[spec.Name] = true
	for _, d := range spec.DependsOn {
		t.services[d.Service] = true
	}
	t.addTaskSpec(&spec.Task)
}

func (t *ties) addTaskSpec(spec *api.TaskSpec) {
	if owner := spec.NetworkMode.Owner(); owner != "" {
		t.services[owner] = true
	}
	for _, m := range spec.Mounts {
		switch prefix, _, hasPlaceholder := strings.Cut(m.Source, "{{"); {
		case isBind(m) && !home.IsOfSystem(m.Source):
			t.paths[path.Clean(m.Source)+"/"] = true
		case !m.NamedVolume():
		case hasPlaceholder:
			t.prefixes[prefix] = true
		default:
			t.volumes[m.Source] = true
		}
	}
	if servesPath(spec) {
		t.volumes[anyPath] = true
	}
}

// reach reports whether a settled service is tied to a rehearsed one. Its own dependencies tie it only if it waits for
// their completion, which changes how they are run.
func (t *ties) reach(m member) bool {
	spec := &m.svc.Spec
	awaits := func(d api.Dependency) bool { return d.Condition == api.DependencyCompleted && t.services[d.Service] }
	if t.services[spec.Name] || t.services[spec.Task.NetworkMode.Owner()] || slices.ContainsFunc(spec.DependsOn, awaits) {
		return true
	}
	sharesData := slices.ContainsFunc(m.volumes, t.hasVolume) || slices.ContainsFunc(spec.Task.Mounts, t.hasPath)
	sharesFile := t.hasFileOf(spec) || (m.svc.Previous != nil && t.hasFileOf(m.svc.Previous))
	return sharesData || sharesFile
}

func (t *ties) hasVolume(name string) bool {
	for prefix := range t.prefixes {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return t.volumes[name]
}

func (t *ties) hasPath(m api.Mount) bool {
	if !isBind(m) {
		return false
	}
	own := path.Clean(m.Source) + "/"
	for other := range t.paths {
		if strings.HasPrefix(own, other) || strings.HasPrefix(other, own) {
			return true
		}
	}
	return false
}

func (t *ties) hasFileOf(spec *api.ServiceSpec) bool {
	if len(t.files) == 0 {
		return false
	}
	return slices.ContainsFunc(spec.Task.Files, func(f api.FileRef) bool { return t.files[f.Name] }) ||
		slices.ContainsFunc(spec.RouteSecrets(), func(name string) bool { return t.files[name] })
}

// volumesOf returns the volumes that a settled service has or had. recorded are those whose records name it.
func volumesOf(snap *api.Snapshot, svc *api.Service, tasks []*api.Task, recorded []string) []string {
	names := recorded
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, m := range svc.Spec.Task.Mounts {
		if m.NamedVolume() {
			add(m.Source)
		}
	}
	for _, t := range tasks {
		for _, m := range t.Spec.Mounts {
			if m.NamedVolume() {
				add(t.Fill(m.Source, snap.Nodes[t.NodeID]))
			}
		}
	}
	if servesPath(&svc.Spec.Task) || len(svc.SharedPaths) > 0 {
		add(anyPath)
	}
	return names
}

// servesPath reports whether a task is a database server whose directory another mount may show under another name.
func servesPath(spec *api.TaskSpec) bool {
	hasPath := func(m api.Mount) bool { return m.Type == api.MountBind || len(m.DriverOptions) > 0 }
	if !slices.ContainsFunc(spec.Mounts, hasPath) {
		return false
	}
	data, isServer := database.Recognize(spec).Files()
	return isServer && hasPath(*data.Mount)
}

// witnessOfRoutes returns a bystander with routes, because one of the cluster's own services exists only while there is
// a route. It returns "" if there is none, or if a rehearsed service keeps its routes.
func witnessOfRoutes(after *api.Snapshot, rehearsed map[api.ServiceID]bool, bystanders []member) (first api.ServiceID) {
	for id := range rehearsed {
		if keepsRoutes(after.Services[id]) {
			return ""
		}
	}
	for _, m := range bystanders {
		if hasRoutes(m.svc) && (first == "" || m.svc.ID < first) {
			first = m.svc.ID
		}
	}
	return first
}

// keepsRoutes reports whether a service has routes throughout a rehearsal, also after a rollback. It may be nil.
func keepsRoutes(svc *api.Service) bool {
	if svc == nil || svc.Spec.Task.Attended != nil {
		return false
	}
	return hasRoutes(svc) && (svc.Previous == nil || hasRoutes(&api.Service{Spec: *svc.Previous}))
}
