// Package home has the rule for data on nodes: a task that has written data returns to it, or waits. It is a planner.
// Package volume keeps the records of named volumes. This package adds the node's directories, and the anonymous
// volumes of databases:
//
//	home.go       which node has a slot's data; plan.go records that
//	role.go       what a bind mount is to its service; paths.go tells data from settings, logs and the system's paths
//	state.go      reads the records, and finds the services that share a directory
//	directory.go  which nodes have a path, and whether orch creates it; deploy.go decides that, or refuses a missing path
//	place.go      the scheduler's questions: which nodes a task may get, and which directories it creates
//	way_out.go    how a user moves a service away from its data
//	departure.go  what becomes of all data, also of named volumes, when a node leaves or a user gives it up
package home

import (
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Home is the node with data that no named volume has.
type Home struct {
	Node     api.NodeID `json:"node"`
	Hostname string     `json:"hostname"`
	// Path is the node's directory as the mount has it, or the mount point of the anonymous volume.
	Path string `json:"path"`
	// Owner is set for an anonymous volume, which belongs to that service. A directory outlives its service.
	Owner api.ServiceID `json:"owner,omitempty"`
	// Slot is 0 for the directory of the first replica, which the other replicas may share.
	Slot int `json:"slot,omitempty"`
	// Abandoned is set once the user has given the files up with their node.
	Abandoned bool `json:"abandoned,omitempty"`

	// State.Of sets these fields.
	service *api.Service
	state   *State
}

// IsAnonymous reports whether the data is in an anonymous volume.
func (h *Home) IsAnonymous() bool { return h.Owner != "" }

// isDirectory reports whether the home is that of a node's directory.
func (h *Home) isDirectory(source string) bool {
	return !h.IsAnonymous() && path.Clean(h.Path) == path.Clean(source)
}

// String names the data in messages.
func (h *Home) String() string {
	switch {
	case h.IsAnonymous():
		return "the database in the anonymous volume at " + h.Path
	case database.NodePathOf(&h.service.Spec) == h.Path:
		return "the database in " + h.Path
	}
	return "the data in " + h.Path
}

// Of is State.Of for a single question.
func Of(snap *api.Snapshot, svc *api.Service, slot int) []*Home { return Read(snap).Of(svc, slot) }

// AnonymousOf returns the anonymous volume with the database of a service's first replica, or nil.
func AnonymousOf(snap *api.Snapshot, svc *api.Service) *database.AnonymousVolume {
	for _, h := range Of(snap, svc, 1) {
		if h.IsAnonymous() {
			return &database.AnonymousVolume{Path: h.Path, Node: h.Node, Hostname: h.Hostname}
		}
	}
	return nil
}

// Of returns the homes that a slot's next task waits for.
func (s *State) Of(svc *api.Service, slot int) (homes []*Home) {
	add := func(h Home) {
		h.service, h.state = svc, s
		if !h.Abandoned && !h.isLeft() {
			homes = append(homes, &h)
		}
	}
	for _, h := range s.stored(svc.Spec.Name) {
		if h.Owner == svc.ID && h.Slot == slot && !database.MountsOver(&svc.Spec.Task, h.Path) {
			add(h)
		}
	}
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		if h := s.directoryHome(svc, slot, m); h != nil {
			add(Home{Node: h.Node, Hostname: h.Hostname, Path: m.Source, Slot: h.Slot, Abandoned: h.Abandoned})
		}
	}
	return homes
}

// directoryHome returns the home that decides the node of a mount, or nil. It may be that of another directory or service.
func (s *State) directoryHome(svc *api.Service, slot int, m *api.Mount) *Home {
	r := s.roleOf(svc, m)
	if !r.holds() {
		return s.homeForJob(svc, m)
	}
	if own := s.ownHome(svc, r.key(slot), m.Source); own != nil && !own.Abandoned {
		return own
	}
	isHeir := func(h heldPath) bool {
		return h.isDirectory(m.Source) && h.Slot == r.key(slot) && h.isRemoved
	}
	for _, h := range s.homesAround(m.Source) {
		isSharer := r == together && h.Slot == 0
		if s.mayJoin(svc, &h.Home) && (isSharer || isHeir(h) && s.snap.Nodes[h.Node] != nil) {
			return &h.Home
		}
	}
	before := s.homeBeforeUpdate(svc, r.key(slot))
	if d := s.directory(m.Source); before != nil && d != nil && len(d.Nodes) > 0 && !slices.Contains(d.Nodes, before.Node) {
		return nil // only other nodes have the new path
	}
	return before
}

// ownHome returns the stored home of a service's directory, or nil.
func (s *State) ownHome(svc *api.Service, key int, source string) *Home {
	for _, h := range s.stored(svc.Spec.Name) {
		if h.Slot == key && h.isDirectory(source) {
			return &h
		}
	}
	return nil
}

// mayJoin reports whether a service goes to the home of another one. If its constraints exclude that node, the user
// wants a directory on each node.
func (s *State) mayJoin(svc *api.Service, h *Home) bool {
	joined := *h
	joined.service, joined.state = svc, s
	n := s.snap.Nodes[h.Node]
	if n == nil {
		return !h.Abandoned && !joined.hasChosenAnother(svc)
	}
	return !h.Abandoned && find.Suits(&svc.Spec.Placement, n)
}

// homeBeforeUpdate returns the home of a directory that the last update has replaced, or nil. Its files may have been
// moved to the new path, on the same node.
func (s *State) homeBeforeUpdate(svc *api.Service, key int) *Home {
	if svc.Previous == nil {
		return nil
	}
	for _, m := range svc.Previous.Task.Mounts {
		if h := s.ownHome(svc, key, m.Source); h != nil && m.Type == api.MountBind && !h.Abandoned {
			return h
		}
	}
	return nil
}

// homeForJob returns the home of a directory that a job shares with a service of its stack, or nil. The job is a backup
// or a migration of those files.
func (s *State) homeForJob(job *api.Service, m *api.Mount) *Home {
	if job.Spec.Mode != api.ModeReplicatedJob || job.Stack == "" || !mayBeData(&job.Spec, m) {
		return nil
	}
	homes := s.homesAround(m.Source)
	at := slices.IndexFunc(homes, func(h heldPath) bool {
		holder := s.snap.ServiceByName(h.holder)
		if holder == nil || holder.Stack != job.Stack || !s.mayJoin(job, &h.Home) {
			return false
		}
		return slices.ContainsFunc(holder.Spec.Task.Mounts, func(o api.Mount) bool { return h.isDirectory(o.Source) && s.roleOf(holder, &o).holds() })
	})
	if at < 0 {
		return nil
	}
	return &homes[at].Home
}
