package find

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// ByName returns the values of one of a snapshot's maps in the order of their names.
func ByName[K cmp.Ordered, V any](objects map[K]V, name func(V) string) []V {
	list := api.Sorted(objects)
	slices.SortStableFunc(list, func(a, b V) int { return cmp.Compare(name(a), name(b)) })
	return list
}

// Nodes returns all nodes, by name.
func Nodes(snap *api.Snapshot) []*api.Node {
	return ByName(snap.Nodes, func(n *api.Node) string { return n.Hostname })
}

// ReadyNodes returns the ready nodes that match, by name.
func ReadyNodes(snap *api.Snapshot, match func(*api.Node) bool) []*api.Node {
	return slices.DeleteFunc(Nodes(snap), func(n *api.Node) bool { return n.State != api.NodeReady || !match(n) })
}

// AnyNode matches every node.
func AnyNode(*api.Node) bool { return true }

// Candidates returns the ready nodes that satisfy a service's constraints, by name.
func Candidates(snap *api.Snapshot, spec *api.ServiceSpec) []*api.Node {
	return ReadyNodes(snap, func(n *api.Node) bool { return Suits(&spec.Placement, n) })
}

// Suits reports whether a node satisfies all constraints.
func Suits(p *api.Placement, n *api.Node) bool {
	_, unmet := p.Unmet(n)
	return !unmet
}

// Services returns the services of a stack, or of all stacks if stack is empty, by name.
func Services(snap *api.Snapshot, stack string) []*api.Service {
	list := []*api.Service{}
	for _, svc := range snap.Services {
		if stack == "" || svc.Stack == stack {
			list = append(list, svc)
		}
	}
	slices.SortFunc(list, func(a, b *api.Service) int {
		return cmp.Or(cmp.Compare(a.Spec.Name, b.Spec.Name), cmp.Compare(a.ID, b.ID))
	})
	return list
}

// HasServices reports whether Services returns any.
func HasServices(snap *api.Snapshot, stack string) bool {
	for _, svc := range snap.Services {
		if stack == "" || svc.Stack == stack {
			return true
		}
	}
	return false
}

// TasksByService returns all tasks by their service, in no order.
func TasksByService(snap *api.Snapshot) map[api.ServiceID][]*api.Task {
	tasks := make(map[api.ServiceID][]*api.Task)
	for _, t := range snap.Tasks {
		tasks[t.ServiceID] = append(tasks[t.ServiceID], t)
	}
	return tasks
}

// Tasks returns the tasks of a service, by ID.
func Tasks(snap *api.Snapshot, id api.ServiceID) (tasks []*api.Task) {
	for _, t := range snap.Tasks {
		if t.ServiceID == id {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return cmp.Compare(a.ID, b.ID) })
	return tasks
}
