package home

import (
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// directory is the record of a path that not every node has. The path may also be that of a file.
type directory struct {
	// Nodes are known to have the path, sorted. A path with placeholders has none.
	Nodes []api.NodeID `json:"nodes,omitempty"`
	// Made is set if orch creates the directory. It stays set, also once every node has the path.
	Made bool `json:"made,omitempty"`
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

// inSlot returns the clean path that a source means in a service's slot. The placeholders for nodes stay.
func inSlot(service string, slot int, source string) string {
	if !strings.Contains(source, "Task.Slot") {
		return path.Clean(source)
	}
	return path.Clean((&api.Task{ServiceName: service, Slot: slot}).Fill(source, nil))
}

// ToWatch returns the paths about which the leader asks the nodes from time to time: a user may create or remove them.
func ToWatch(snap *api.Snapshot) (paths []string) {
	s := Read(snap)
	paths = api.SortedKeys(s.directories)
	for name := range s.homes {
		for _, h := range s.stored(name) {
			if !h.IsAnonymous() && snap.ServiceByName(name) == nil {
				paths = append(paths, inSlot(name, max(h.Slot, 1), h.Path))
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), hasPlaceholder)
}

// PlanAnswers brings the records up to date. It forgets the homes of removed services whose directories are gone, so a
// user can delete a stack with its files, and start anew.
func PlanAnswers(snap *api.Snapshot, a Answers) (changes []api.Change) {
	s := Read(snap)
	for _, source := range a.Asked {
		if d := s.directory(source); d != nil {
			changes = append(changes, s.putDirectory(source, s.withAnswers(source, *d, a))...)
		}
	}
	for _, name := range api.SortedKeys(s.homes) {
		isGone := func(h Home) bool { return !h.IsAnonymous() && a.lacks(h.Node, inSlot(name, max(h.Slot, 1), h.Path)) }
		if homes := s.stored(name); slices.ContainsFunc(homes, isGone) && snap.ServiceByName(name) == nil {
			changes = append(changes, s.putHomes(name, slices.DeleteFunc(slices.Clone(homes), isGone))...)
		}
	}
	return changes
}

// withAnswers returns a record with the nodes that have the path now. A silent node has what it had.
func (s *State) withAnswers(source string, d directory, a Answers) directory {
	had := d.Nodes
	d.Nodes = nil
	for _, id := range api.SortedKeys(s.snap.Nodes) {
		if a.has(id, source) || slices.Contains(had, id) && !a.lacks(id, source) {
			d.Nodes = append(d.Nodes, id)
		}
	}
	return d
}

// putDirectory stores a record, or deletes it if it says nothing.
func (s *State) putDirectory(source string, d directory) []api.Change {
	if !d.Made && len(d.Nodes) == len(s.snap.Nodes) {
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
