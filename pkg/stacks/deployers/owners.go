package deployers

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func (j *judge) owns(stack string) bool { return slices.Contains(j.user.Scope.Stacks, stack) }

// stack refuses a stack that is not the user's.
func (j *judge) stack(name string) {
	if !j.owns(name) {
		j.refuse("use the stack %q", name)
	}
}

func (j *judge) ownsService(svc *api.Service) bool {
	return svc != nil && j.owns(svc.Spec.Task.CountsFor(svc.Stack))
}

func (j *judge) ownsTask(t *api.Task) bool { return j.owns(t.Spec.CountsFor(t.Stack)) }

// ownsNamed reports whether the user has a service with this full name.
func (j *judge) ownsNamed(service string) bool { return j.ownsService(j.snap.ServiceByName(service)) }

// others returns the services that are not the user's.
func (j *judge) others() []*api.Service {
	return slices.DeleteFunc(slices.Collect(maps.Values(j.snap.Services)), j.ownsService)
}

// stacks returns all stacks that are deployed, or that a deployer may deploy.
func (j *judge) stacks() map[string]bool {
	if j.stackSet != nil {
		return j.stackSet
	}
	j.stackSet = make(map[string]bool)
	for _, svc := range j.snap.Services {
		j.stackSet[svc.Stack] = true
	}
	for _, u := range append(slices.Clip(j.snap.Cluster.Users), *j.user) {
		for _, stack := range cmp.Or(u.Scope, &api.Scope{}).Stacks {
			j.stackSet[stack] = true
		}
	}
	return j.stackSet
}

// stackFor returns the stack that may create an object with this name: the longest one that the name begins with,
// before one of the separators. So a_b_c is for the stack a_b if there is one, and not for a. It is "" for none.
func (j *judge) stackFor(name, separators string) string {
	name = strings.ToLower(name) // as in DNS
	for end := len(name) - 1; end > 0; end-- {
		if strings.IndexByte(separators, name[end]) >= 0 && j.stacks()[name[:end]] {
			return name[:end]
		}
	}
	return ""
}

// mayName reports whether the user may create an object with this name.
func (j *judge) mayName(name string) bool { return j.owns(j.stackFor(name, "_")) }

// network needs a grant unless the network is the user's, or is new and has a name of the user.
func (j *judge) network(name string) {
	if !j.mayHaveNetwork(name) {
		j.need(api.GrantNetwork.Of(name), "use the network %s", name)
	}
}

func (j *judge) mayHaveNetwork(name string) bool {
	if old := j.snap.NetworkByName(name); old != nil {
		return j.owns(old.Stack)
	}
	for _, n := range j.snap.Networks {
		if strings.EqualFold(n.Name, name) && !j.owns(n.Stack) { // the name server could not tell them apart
			return false
		}
	}
	return j.mayName(name)
}

// file is like network, for a secret or config.
func (j *judge) file(class api.FileClass, name string) {
	if old := j.snap.FileByName(class, name); old != nil && !j.owns(old.Stack) || old == nil && !j.mayName(name) {
		j.need(api.GrantKind(class).Of(name), "use the %s %s", class, name)
	}
}

// mayHaveService is like network, for a service.
func (j *judge) mayHaveService(name string) bool {
	for _, svc := range j.snap.Services {
		if strings.EqualFold(svc.Spec.Name, name) {
			return j.ownsService(svc)
		}
	}
	return j.mayName(name)
}

// view returns the state with only the user's services, tasks, networks and files.
func (j *judge) view() *api.Snapshot {
	return &api.Snapshot{
		Cluster: j.snap.Cluster, Nodes: j.snap.Nodes,
		Services: only(j.snap.Services, j.ownsService),
		Tasks:    only(j.snap.Tasks, j.ownsTask),
		Networks: only(j.snap.Networks, func(n *api.Network) bool { return j.owns(n.Stack) }),
		Files:    only(j.snap.Files, func(f *api.File) bool { return j.owns(f.Stack) }),
	}
}

func only[K comparable, V any](objects map[K]V, wanted func(V) bool) map[K]V {
	objects = maps.Clone(objects)
	maps.DeleteFunc(objects, func(_ K, v V) bool { return !wanted(v) })
	return objects
}

// found reports whether a lookup has succeeded. Otherwise the request fails with its error.
func (j *judge) found(err error) bool {
	j.failure = cmp.Or(j.failure, err)
	return err == nil
}

// service finds one of the user's services, and makes ref its full name. Other services do not exist for the user.
func (j *judge) service(ref *string) *api.Service {
	svc, err := find.Service(j.view(), *ref)
	if !j.found(err) {
		return nil
	}
	*ref = svc.Spec.Name
	return svc
}

// serviceOrTask is like service for a name that may mean a task. ref then means the same in the whole state.
func (j *judge) serviceOrTask(ref *string) (*api.Service, *api.Task) {
	svc, task, err := find.Either(j.view(), *ref)
	switch {
	case !j.found(err):
	case svc != nil:
		*ref = svc.Spec.Name
	default:
		if _, same, _ := find.Either(j.snap, *ref); same != task {
			*ref = string(task.ID)
		}
	}
	return svc, task
}
