package home

import (
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Place says on which nodes a task finds one of its paths or anonymous volumes.
type Place struct {
	Path  string
	Nodes []api.NodeID
	// Home is set if the task has data there. Its node may have been removed.
	Home *Home
}

// String names what the nodes have.
func (p *Place) String() string {
	if p.Home != nil {
		return p.Home.String()
	}
	return "the path " + p.Path
}

// WayOut says how the task runs without these nodes.
func (p *Place) WayOut() string {
	if p.Home != nil {
		return p.Home.WayOut()
	}
	return "copy that path to another node, and deploy again"
}

// Placed returns the nodes of the replicas that have got a node and have not ended, by the clean path of a bind mount.
type Placed func(path string) []api.NodeID

// Nowhere is the Placed of a cluster without tasks.
func Nowhere(string) []api.NodeID { return nil }

// Places returns the limits that a slot's data and paths put on its next task.
func (s *State) Places(svc *api.Service, slot int, placed Placed) (places []Place) {
	for _, h := range s.Of(svc, slot) {
		places = append(places, Place{h.Path, []api.NodeID{h.Node}, h})
	}
	if len(s.directories) == 0 {
		return places
	}
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		hasHome := slices.ContainsFunc(places, func(p Place) bool { return p.Home != nil && p.Home.isDirectory(m.Source) })
		if hasHome || s.directory(m.NodePath()) == nil {
			continue
		}
		if nodes := s.nodesFor(svc, slot, m, placed); len(nodes) > 0 {
			places = append(places, Place{Path: m.NodePath(), Nodes: nodes})
		}
	}
	return places
}

// LackedPath returns a path of a service that a node neither has nor can create; "" if there is none.
// Directories with a home do not count.
func (s *State) LackedPath(svc *api.Service, node api.NodeID) string {
	for _, place := range s.Places(svc, 1, Nowhere) {
		if place.Home == nil && !slices.Contains(place.Nodes, node) {
			return place.Path
		}
	}
	return ""
}

// nodesFor returns the nodes for a recorded path that has no home; none if any node will do.
func (s *State) nodesFor(svc *api.Service, slot int, m *api.Mount, placed Placed) []api.NodeID {
	r, source := s.roleOf(svc, m), nodePathOf(m)
	if s.hasWritten(svc, r.key(slot), m) && r.holds() || s.isShared(source) { // the user has chosen the node, or all have the path
		return nil
	}
	if r == together {
		if id := s.nodeOfSharer(svc, source, placed); id != "" {
			return []api.NodeID{id}
		}
	}
	nodes := s.nodesWith(svc, m)
	switch {
	case !s.isMade(source):
		return nodes
	case r == onEachNode:
		nodes = s.nodesWithParent(svc, source)
	case r == alone: // the other servers have theirs
		nodes = slices.DeleteFunc(nodes, func(id api.NodeID) bool { return s.isHomeOn(id, source) || slices.Contains(placed(source), id) })
	}
	if len(nodes) == 0 {
		return s.nodesThatCreate(source)
	}
	return nodes
}

// hasWritten reports whether a slot has data in a mount that the user has not given up.
func (s *State) hasWritten(svc *api.Service, key int, m *api.Mount) bool {
	h := s.ownHome(svc, key, m.Source)
	return h != nil && !h.Abandoned
}

// nodeOfSharer returns the node of a task that has a directory before any has written there; "" if there is none.
func (s *State) nodeOfSharer(svc *api.Service, source string, placed Placed) api.NodeID {
	suitable := s.suitable(svc)
	for _, u := range s.usersAround(source) {
		for _, id := range placed(path.Clean(u.mount.Source)) {
			if slices.Contains(suitable, id) && !s.isAbandonedOn(id, source) {
				return id
			}
		}
	}
	return ""
}

// nodesWith returns the suitable nodes that have or had a recorded path, without those whose files the user has given up.
// A reader does not want the empty directory that orch has made for another service.
func (s *State) nodesWith(svc *api.Service, m *api.Mount) []api.NodeID {
	source := nodePathOf(m)
	d := s.directory(source)
	if used := s.usable(svc, source, d.Used); m.ReadOnly && len(used) > 0 {
		return used
	}
	return s.usable(svc, source, slices.Concat(d.Nodes, d.Used))
}

func (s *State) usable(svc *api.Service, source string, nodes []api.NodeID) []api.NodeID {
	if len(nodes) == 0 {
		return nil
	}
	return slices.DeleteFunc(s.suitable(svc), func(id api.NodeID) bool { return !slices.Contains(nodes, id) || s.isAbandonedOn(id, source) })
}

// nodesWithParent returns the nodes on which a user has made a directory around a path. On another node, the creation of
// the path would bring an empty one.
func (s *State) nodesWithParent(svc *api.Service, source string) []api.NodeID {
	for _, outer := range s.outerDirectories(source) {
		if d := s.directory(outer); !d.Made {
			return s.usable(svc, outer, d.Nodes)
		}
	}
	return nil
}

// nodesThatCreate returns the nodes that have a directory or can create it; none if all can.
func (s *State) nodesThatCreate(source string) []api.NodeID {
	able := slices.DeleteFunc(api.SortedKeys(s.snap.Nodes), func(id api.NodeID) bool {
		return !s.createsDirectories(id) && !slices.Contains(s.directory(source).Nodes, id)
	})
	if len(able) == len(s.snap.Nodes) {
		return nil
	}
	return able
}

// createsDirectories reports whether a node knows api.Task.Creates.
func (s *State) createsDirectories(id api.NodeID) bool {
	return s.snap.Nodes[id].Info.Speaks() >= api.ThisProtocol
}

// isHomeOn reports whether any service has data in a directory of a node.
func (s *State) isHomeOn(node api.NodeID, source string) bool {
	return slices.ContainsFunc(s.homesAround(source), func(h heldPath) bool { return h.Node == node && !h.Abandoned && h.isDirectory(source) })
}

// isInHomeOn reports whether any service has data in a directory of a node that is or contains a path.
func (s *State) isInHomeOn(node api.NodeID, source string) bool {
	return slices.ContainsFunc(s.homesAround(source), func(h heldPath) bool {
		return h.Node == node && !h.Abandoned && api.IsWithin(path.Clean(source), path.Clean(h.Path))
	})
}

func (s *State) isAbandonedOn(node api.NodeID, source string) bool {
	return slices.ContainsFunc(s.homesAround(source), func(h heldPath) bool { return h.Node == node && h.Abandoned })
}

func (s *State) isAbandoned(source string) bool {
	return slices.ContainsFunc(s.homesAround(source), func(h heldPath) bool { return h.Abandoned })
}

// IsMissingOn reports whether orch has yet to create a directory on a node.
func (s *State) IsMissingOn(source string, node api.NodeID) bool {
	d := s.directory(source)
	return s.isMade(source) && !slices.Contains(d.Nodes, node) && !slices.Contains(d.Used, node) && !s.isHomeOn(node, source)
}

// Creates returns the directories that a task's node creates if they are missing. A directory that has had data is not
// among them: the task would start empty after a disk has failed to mount.
func (s *State) Creates(svc *api.Service, t *api.Task, on *api.Node) (paths []string) {
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		if m.Type == api.MountBind && s.isMade(m.Source) && s.isNewOn(svc, t.Slot, m, on.ID) {
			paths = append(paths, t.Fill(m.Source, on))
		}
	}
	return paths
}

func (s *State) isNewOn(svc *api.Service, slot int, m *api.Mount, node api.NodeID) bool {
	r := s.roleOf(svc, m)
	switch {
	case r.holds() && s.hasWritten(svc, r.key(slot), m):
		return false
	case hasPlaceholder(m.Source):
		return true
	case r == onEachNode:
		return s.IsMissingOn(m.Source, node) || !s.isInHomeOn(node, m.Source)
	case s.isShared(m.Source):
		return len(s.directory(m.Source).Used) == 0
	case r == whereItIs:
		return len(s.nodesWith(svc, m)) == 0
	}
	return s.IsMissingOn(m.Source, node) || s.isAbandonedOn(node, m.Source) && !s.isHomeOn(node, m.Source)
}

// Ties returns the directories by which a service must run beside others, or its replicas beside each other. Services
// with nested directories get the same one.
func (s *State) Ties(svc *api.Service) (paths []string) {
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		isLimited := mayBeData(&svc.Spec, m) && s.directory(m.Source) != nil && !s.isMade(m.Source) && !svc.Spec.Mode.Global()
		if !isLimited && s.roleOf(svc, m) != together {
			continue
		}
		outer := append([]string{path.Clean(m.Source)}, s.outerDirectories(m.Source)...)
		paths = append(paths, outer[len(outer)-1])
	}
	return paths
}
