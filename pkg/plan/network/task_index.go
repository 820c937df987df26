package network

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// TaskIndex finds the tasks of a service or of a node, in a series of views. The zero value is ready.
type TaskIndex struct {
	view      *api.Snapshot
	byService groups[api.ServiceID]
	byNode    groups[api.NodeID]
}

// Update moves the index to a view. It reads only the changed tasks, unless the view is unrelated to the last one.
func (x *TaskIndex) Update(view *api.Snapshot) {
	refs, known := since(x.view, view)
	if !known {
		x.byService, x.byNode = groups[api.ServiceID]{}, groups[api.NodeID]{}
		for _, t := range view.Tasks {
			x.add(t)
		}
	}
	for ref := range refs {
		if ref.Kind != api.KindTask {
			continue
		}
		if was := x.view.Tasks[api.TaskID(ref.ID)]; was != nil {
			x.byService.remove(was.ServiceID, was)
			x.byNode.remove(was.NodeID, was)
		}
		if is := view.Tasks[api.TaskID(ref.ID)]; is != nil {
			x.add(is)
		}
	}
	x.view = view
}

// OfService returns a service's tasks, in any order. The list belongs to the index, and is valid until the next Update.
func (x *TaskIndex) OfService(id api.ServiceID) []*api.Task { return x.byService[id] }

// OnNode is OfService for the tasks of a node.
func (x *TaskIndex) OnNode(id api.NodeID) []*api.Task { return x.byNode[id] }

func (x *TaskIndex) add(t *api.Task) {
	x.byService[t.ServiceID] = append(x.byService[t.ServiceID], t)
	x.byNode[t.NodeID] = append(x.byNode[t.NodeID], t)
}

type groups[K comparable] map[K][]*api.Task

func (g groups[K]) remove(key K, t *api.Task) {
	g[key] = slices.DeleteFunc(g[key], func(other *api.Task) bool { return other == t })
	if len(g[key]) == 0 {
		delete(g, key)
	}
}

// since is api.Snapshot.Since without repetitions. The old view may be nil.
func since(old, view *api.Snapshot) (refs map[api.Ref]bool, known bool) {
	if old == nil {
		return nil, false
	}
	list, known := view.Since(old)
	refs = make(map[api.Ref]bool, len(list))
	for _, ref := range list {
		refs[ref] = true
	}
	return refs, known
}
