// Package find looks up objects in the cluster's state. Users name objects by full name, by ID, or by an
// unambiguous prefix of the ID.
package find

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

func Node(snap *api.Snapshot, ref string) (*api.Node, error) {
	return one("node", ref, maps.Values(snap.Nodes), func(n *api.Node) (string, string) { return n.Hostname, string(n.ID) })
}

func Service(snap *api.Snapshot, ref string) (*api.Service, error) {
	if svc := snap.Services[api.ServiceID(ref)]; svc != nil {
		return svc, nil
	}
	if svc := snap.ServiceByName(ref); svc != nil {
		return svc, nil
	}
	return one("service", ref, maps.Values(snap.Services), func(s *api.Service) (string, string) { return s.Spec.Name, string(s.ID) })
}

func Network(snap *api.Snapshot, ref string) (*api.Network, error) {
	return one("network", ref, maps.Values(snap.Networks), func(n *api.Network) (string, string) { return n.Name, string(n.ID) })
}

// File finds a secret or config. A name stands for the newest version.
func File(snap *api.Snapshot, req *api.FileRequest) (*api.File, error) {
	if req.Class.Hidden() {
		return nil, req.Class.Validate()
	}
	if file := snap.FileByName(req.Class, req.File); file != nil {
		return file, nil
	}
	return one(string(req.Class), req.File, slices.Values(snap.FilesByName(req.Class)), func(f *api.File) (string, string) { return f.Name, string(f.ID) })
}

// Task finds a task by ID. The name of a slot stands for its current task.
func Task(snap *api.Snapshot, ref string) (*api.Task, error) {
	var current *api.Task
	for _, t := range snap.Tasks {
		if snap.TaskName(t) == ref && Supersedes(t, current) {
			current = t
		}
	}
	if current != nil {
		return current, nil
	}
	return one("task", ref, maps.Values(snap.Tasks), func(t *api.Task) (string, string) { return "", string(t.ID) })
}

// Either finds a service or a task by name or ID. Names may omit the stack if only one stack has
// the service.
func Either(snap *api.Snapshot, ref string) (*api.Service, *api.Task, error) {
	svc, err := ServiceNamed(snap, ref)
	if err != nil || svc != nil {
		return svc, nil, err
	}
	t, err := Task(snap, ref)
	if api.CodeOf(err) == api.CodeNotFound {
		t, err = taskNamed(snap, ref)
	}
	if t != nil && err == nil || err != nil && api.CodeOf(err) != api.CodeNotFound {
		return nil, t, err
	}
	svc, err = Service(snap, ref)
	if api.CodeOf(err) == api.CodeNotFound {
		err = api.Errorf(api.CodeNotFound, "no task or service is called %q (see `orch service ls` and `orch service ps`)", ref)
	}
	return svc, nil, err
}

// ServiceNamed finds a service by full name, or by its name without the stack. It returns nil if
// there is none.
func ServiceNamed(snap *api.Snapshot, name string) (*api.Service, error) {
	if svc := snap.ServiceByName(name); svc != nil {
		return svc, nil
	}
	var found []string
	for _, svc := range Services(snap, "") {
		if svc.Stack != "" && svc.Spec.Name == svc.Stack+"_"+name {
			found = append(found, svc.Spec.Name)
		}
	}
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return snap.ServiceByName(found[0]), nil
	}
	return nil, api.SharedName("service", name, found)
}

// taskNamed finds a task by SERVICE.SLOT without the stack. It returns nil if there is none.
func taskNamed(snap *api.Snapshot, name string) (*api.Task, error) {
	for at, c := range name { // names of services and nodes may have dots, too
		if c != '.' {
			continue
		}
		if svc, err := ServiceNamed(snap, name[:at]); err != nil || svc != nil {
			if err != nil {
				return nil, err
			}
			return Task(snap, svc.Spec.Name+name[at:])
		}
	}
	return nil, nil
}

// Supersedes reports whether t rather than other, which may be nil, is the current task of
// their slot. A task that has not ended comes first, then the newest.
func Supersedes(t, other *api.Task) bool {
	if other == nil {
		return true
	}
	if t.IsLive() != other.IsLive() {
		return t.IsLive()
	}
	return t.Meta.Created > other.Meta.Created
}

// Each finds each object once, in the order of refs. Without refs it returns all. The
// error names every ref that cannot be found.
func Each[T any](snap *api.Snapshot, refs []string, all []*T, one func(*api.Snapshot, string) (*T, error)) ([]*T, error) {
	if len(refs) == 0 {
		return all, nil
	}
	if len(refs) > api.MaxNames {
		return nil, api.Errorf(api.CodeInvalid, "%d names are too many: give at most %d", len(refs), api.MaxNames)
	}
	var found []*T
	var problems []string
	code := api.CodeNotFound
	for _, ref := range refs {
		o, err := one(snap, ref)
		switch {
		case err != nil:
			problems = append(problems, err.Error())
			if api.CodeOf(err) != api.CodeNotFound {
				code = api.CodeOf(err)
			}
		case !slices.Contains(found, o):
			found = append(found, o)
		}
	}
	return found, api.Refuse(code, problems)
}

// one returns the one object that ref names: by ID, else by name, else by the start of
// the ID.
func one[T any](kind, ref string, objects iter.Seq[*T], key func(*T) (name, id string)) (*T, error) {
	var named, found []*T
	for o := range objects {
		name, id := key(o)
		switch {
		case id == ref:
			return o, nil
		case name == ref:
			named = append(named, o)
		case ref != "" && strings.HasPrefix(id, ref):
			found = append(found, o)
		}
	}
	switch {
	case len(named) == 1:
		return named[0], nil
	case len(named) > 1:
		return nil, api.Errorf(api.CodeInvalid, "%d %ss are called %q: give the ID of one (see `orch %s ls`)", len(named), kind, ref, shell.Word(kind))
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0:
		return nil, api.Errorf(api.CodeNotFound, "no %s is called %q (see `orch %s ls`)", kind, ref, shell.Word(kind))
	}
	return nil, api.Errorf(api.CodeInvalid, "%d %ss have an ID that starts with %q: give more of the ID", len(found), kind, ref)
}

// NoStack returns the error for a stack that does not exist.
func NoStack(name string) error {
	return api.Errorf(api.CodeNotFound, "no stack is called %q (see `orch stack ls`)", name)
}
