package scheduler

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// index summarizes a snapshot for the scheduler. It consists of sums and sets of tasks, so that
// Scheduler can add and remove single tasks.
type index struct {
	snap       *api.Snapshot
	nodes      []*api.Node // sorted by ID; other fields identify a node by its position
	all        []int       // the positions of all nodes
	position   map[api.NodeID]int
	loads      []load // by node
	groups     map[api.ServiceID]*group
	byName     map[string]*api.Service
	pending    map[api.TaskID]*api.Task      // without a node
	promising  map[api.TaskID]*api.Task      // being stopped, with a NextNode
	noImage    map[api.TaskID]*api.Task      // ended because the node could not get the image
	absent     map[api.TaskID]*api.Task      // see api.Task.Absent
	migrations map[api.TaskID]*api.Task      // see api.Task.IsRunningMigration
	volumes    map[string]map[api.TaskID]use // tasks that have or had a local volume or a bind mount, by its name or path
	sidecars   map[string][]*api.Service     // by the owner's name
}

// group is a service with its tasks. The service is nil if it was removed.
type group struct {
	svc   *api.Service
	tasks map[api.TaskID]*api.Task
}

func newIndex(snap *api.Snapshot) *index {
	x := &index{
		snap:       snap,
		nodes:      api.Sorted(snap.Nodes),
		position:   make(map[api.NodeID]int, len(snap.Nodes)),
		loads:      make([]load, len(snap.Nodes)),
		groups:     make(map[api.ServiceID]*group, len(snap.Services)),
		byName:     make(map[string]*api.Service, len(snap.Services)),
		pending:    map[api.TaskID]*api.Task{},
		promising:  map[api.TaskID]*api.Task{},
		noImage:    map[api.TaskID]*api.Task{},
		absent:     map[api.TaskID]*api.Task{},
		migrations: map[api.TaskID]*api.Task{},
		volumes:    map[string]map[api.TaskID]use{},
		sidecars:   snap.Sidecars(),
	}
	for i, n := range x.nodes {
		x.position[n.ID], x.all = i, append(x.all, i)
	}
	for _, s := range snap.Services {
		x.byName[s.Spec.Name] = s
	}
	for _, t := range snap.Tasks {
		x.addTask(t)
	}
	return x
}

// follow returns the index of snap. It updates x if the differences between the snapshots are
// known.
func (x *index) follow(snap *api.Snapshot) *index {
	if x != nil {
		if refs, known := snap.Since(x.snap); known && x.move(snap, refs) {
			return x
		}
	}
	return newIndex(snap)
}

// move updates the index to a snapshot that differs in these objects. If it returns false, the
// index is invalid and must be built again.
func (x *index) move(snap *api.Snapshot, refs []api.Ref) bool {
	old := x.snap
	for _, ref := range refs {
		if id := api.NodeID(ref.ID); ref.Kind == api.KindNode && !x.replaceNode(old.Nodes[id], snap.Nodes[id]) {
			return false
		}
	}
	x.snap = snap
	for _, ref := range refs {
		if id := api.ServiceID(ref.ID); ref.Kind == api.KindService {
			if isSidecar(old.Services[id]) || isSidecar(snap.Services[id]) {
				return false // the tasks of its owner count differently
			}
			x.replaceService(old.Services[id], snap.Services[id])
		}
	}
	for _, ref := range refs {
		if id := api.TaskID(ref.ID); ref.Kind == api.KindTask {
			x.replaceTask(old.Tasks[id], snap.Tasks[id])
		}
	}
	return true
}

// replaceNode replaces a node. It returns false for a new or removed node, and if a fact has
// changed that may be part of the names of volumes.
func (x *index) replaceNode(old, next *api.Node) bool {
	if old == nil && next == nil {
		return true
	}
	if old == nil || next == nil || old.Hostname != next.Hostname || old.Info.OS != next.Info.OS || old.Info.Arch != next.Info.Arch {
		return false
	}
	x.nodes[x.position[next.ID]] = next
	return true
}

func (x *index) group(id api.ServiceID) *group {
	g := x.groups[id]
	if g == nil {
		g = &group{svc: x.snap.Services[id], tasks: map[api.TaskID]*api.Task{}}
		x.groups[id] = g
	}
	return g
}

func (x *index) tasksOf(svc *api.Service) map[api.TaskID]*api.Task { return x.group(svc.ID).tasks }

func (x *index) addTask(t *api.Task) {
	g := x.group(t.ServiceID)
	g.tasks[t.ID] = t
	if t.IsPending() {
		x.pending[t.ID] = t
	}
	if t.NextNode != "" && !t.IsWanted() && t.IsLive() {
		x.promising[t.ID] = t
	}
	if t.Absent() {
		x.absent[t.ID] = t
	}
	if t.IsRunningMigration() {
		x.migrations[t.ID] = t
	}
	x.count(g.svc, t, 1)
}

func (x *index) removeTask(t *api.Task) {
	g := x.group(t.ServiceID)
	delete(g.tasks, t.ID)
	if len(g.tasks) == 0 {
		delete(x.groups, t.ServiceID)
	}
	delete(x.pending, t.ID)
	delete(x.promising, t.ID)
	delete(x.absent, t.ID)
	delete(x.migrations, t.ID)
	x.count(g.svc, t, -1)
}

// replaceTask replaces a task of the previous snapshot. It may be called repeatedly for a task: the
// group shows which one is counted.
func (x *index) replaceTask(was, is *api.Task) {
	if was == is {
		return
	}
	if was != nil && x.group(was.ServiceID).tasks[was.ID] == was {
		x.removeTask(was)
	}
	if is != nil && x.group(is.ServiceID).tasks[is.ID] != is {
		x.addTask(is)
	}
}

// replaceService replaces a service of the previous snapshot. If necessary it counts the service's
// tasks again.
func (x *index) replaceService(was, is *api.Service) {
	if was != nil && x.byName[was.Spec.Name] == was {
		delete(x.byName, was.Spec.Name)
	}
	if is != nil {
		x.byName[is.Spec.Name] = is
	}
	if was == nil && is == nil {
		return
	}
	id := cmp.Or(was, is).ID
	g := x.groups[id]
	if g == nil || len(g.tasks) == 0 {
		delete(x.groups, id)
		return
	}
	if g.svc == nil || is == nil || g.svc.SpecVersion != is.SpecVersion || !slices.Equal(g.svc.Spec.Ports, is.Spec.Ports) {
		for _, t := range g.tasks {
			x.count(g.svc, t, -1)
			x.count(is, t, 1)
		}
	}
	g.svc = is
}

// count adds a task with a node to the node's counts (by is 1) or removes it from them (by is -1).
func (x *index) count(svc *api.Service, t *api.Task, by int) {
	i, known := x.position[t.NodeID]
	if !known || t.IsPending() {
		return
	}
	x.noteVolumes(i, t, by)
	switch {
	case t.IsLive():
		x.loads[i].count(svc, t, x.reservations(svc, t), by)
	case t.Status.NoImage && by > 0:
		x.noImage[t.ID] = t
	case t.Status.NoImage:
		delete(x.noImage, t.ID)
	}
}
