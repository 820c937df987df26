package home

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// directory is the record of a path that not every node has, or of a file whose name does not show that it is one.
type directory struct {
	// Nodes are known to have the path, sorted. A path with placeholders has none.
	Nodes []api.NodeID `json:"nodes,omitempty"`
	// Made is set if orch creates the directory, and keeps its users together. It stays set, also once every node has the path.
	Made bool `json:"made,omitempty"`
	// Used are the nodes on which such a directory has had files or a task, sorted. They stay if it vanishes.
	Used []api.NodeID `json:"used,omitempty"`
	// IsFile is set if a node has found such a file.
	IsFile bool `json:"file,omitempty"`
}

// Answers are those of the nodes to api.CallMissingPaths.
type Answers struct {
	Asked []string
	// ByNode has nil for a node that has not answered.
	ByNode map[api.NodeID]*api.Paths
}

// lacks reports whether a node has said that it lacks a path.
func (a Answers) lacks(node api.NodeID, source string) bool {
	return a.ByNode[node] != nil && slices.Contains(a.ByNode[node].Paths, source)
}

// has reports whether a node has said that it has a path.
func (a Answers) has(node api.NodeID, source string) bool {
	return a.ByNode[node] != nil && slices.Contains(a.Asked, source) && !a.lacks(node, source)
}

// hasFiles reports whether a node has said that it has a path, and that this is no empty directory.
func (a Answers) hasFiles(node api.NodeID, source string) bool {
	return a.has(node, source) && !slices.Contains(a.ByNode[node].Empty, source)
}

// isLacking reports whether any node has said that it lacks a path.
func (a Answers) isLacking(source string) bool {
	return slices.ContainsFunc(api.SortedKeys(a.ByNode), func(node api.NodeID) bool { return a.lacks(node, source) })
}

// showFile reports whether a path is a file that could be taken for a data directory. If no node that has the path has
// answered, it returns before.
func (a Answers) showFile(source string, before bool) bool {
	holders := slices.DeleteFunc(api.SortedKeys(a.ByNode), func(node api.NodeID) bool { return !a.has(node, source) })
	if len(holders) == 0 {
		return before
	}
	isFileOn := func(node api.NodeID) bool { return slices.Contains(a.ByNode[node].Files, source) }
	return !isFile(source) && !IsOfSystem(source) && slices.ContainsFunc(holders, isFileOn)
}

// inSlot returns the clean path that a source means in a service's slot. The placeholders for nodes stay.
func inSlot(service string, slot int, source string) string {
	if !strings.Contains(source, "Task.Slot") {
		return path.Clean(source)
	}
	return path.Clean((&api.Task{ServiceName: service, Slot: slot}).Fill(source, nil))
}

// ToWatch returns the paths about which the leader asks the nodes from time to time: a user may create or remove them.
// It leaves out those on a file server, which may hang.
func ToWatch(snap *api.Snapshot) (paths []string) {
	s := Read(snap)
	paths = api.SortedKeys(s.directories)
	for name := range s.homes {
		for _, h := range s.stored(name) {
			if !h.IsAnonymous() {
				paths = append(paths, inSlot(name, max(h.Slot, 1), h.Path))
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(source string) bool { return hasPlaceholder(source) || s.isShared(source) })
}

// PlanAnswers brings the records up to date. It forgets the homes of removed services whose directories are gone, so a
// user can delete a stack with its files, and start anew.
func PlanAnswers(snap *api.Snapshot, a Answers) (changes []api.Change) {
	s := Read(snap)
	for _, source := range a.Asked {
		d := s.directory(source)
		if d == nil && a.isLacking(source) { // the home may be one that 0.6.0 has left
			d = s.directoryOfHomes(source)
		}
		if d == nil && a.showFile(source, false) {
			d = &directory{}
		}
		if d == nil {
			continue
		}
		next := s.withAnswers(source, *d, a)
		if len(next.Used) > 0 && len(s.usersAround(source)) == 0 {
			next.Used = slices.DeleteFunc(next.Used, func(id api.NodeID) bool { return a.lacks(id, source) })
		}
		changes = append(changes, s.putDirectory(source, next)...)
	}
	for _, name := range api.SortedKeys(s.homes) {
		isGone := func(h Home) bool { return !h.IsAnonymous() && a.lacks(h.Node, inSlot(name, max(h.Slot, 1), h.Path)) }
		if homes := s.stored(name); slices.ContainsFunc(homes, isGone) && snap.ServiceByName(name) == nil {
			changes = append(changes, s.putHomes(name, slices.DeleteFunc(slices.Clone(homes), isGone))...)
		}
	}
	return changes
}

// directoryOfHomes returns a record with the nodes on which existing services have a path as their home, or nil.
func (s *State) directoryOfHomes(source string) (d *directory) {
	for _, h := range s.homesAround(source) {
		if h.isDirectory(source) && !h.isRemoved {
			d = cmp.Or(d, &directory{})
			d.Nodes = append(d.Nodes, h.Node)
		}
	}
	return d
}

// withAnswers returns a record with the nodes that have the path now. A silent node has what it had.
func (s *State) withAnswers(source string, d directory, a Answers) directory {
	had, used := d.Nodes, d.Used
	d.Nodes, d.Used, d.IsFile = nil, nil, a.showFile(source, d.IsFile)
	for _, id := range api.SortedKeys(s.snap.Nodes) {
		if a.has(id, source) || slices.Contains(had, id) && !a.lacks(id, source) {
			d.Nodes = append(d.Nodes, id)
		}
		if slices.Contains(used, id) || d.Made && a.hasFiles(id, source) {
			d.Used = append(d.Used, id)
		}
	}
	return d
}

// putDirectory stores a record, or deletes it if it says nothing.
func (s *State) putDirectory(source string, d directory) []api.Change {
	if !d.Made && !d.IsFile && len(d.Nodes) == len(s.snap.Nodes) {
		return directoryRecords.Delete(s.snap, source)
	}
	changes, _ := directoryRecords.Put(s.snap, source, &d) // a newer version's record stays as it is
	return changes
}

// putHomes stores the homes of a service.
func (s *State) putHomes(service string, homes []Home) []api.Change {
	switch {
	case len(homes) == 0:
		return homeRecords.Delete(s.snap, service)
	case slices.Equal(homes, s.stored(service)):
		return nil
	}
	changes, _ := homeRecords.Put(s.snap, service, &homes) // a newer version's record stays as it is
	return changes
}
