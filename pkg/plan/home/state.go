package home

import (
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/internal/decoded"
)

var (
	// homeRecords has the homes by the names of their services. Version 0.6 has recorded only those of databases.
	homeRecords = api.RecordKind[[]Home]{Name: "database home"}
	// directoryRecords has the directories by their clean paths.
	directoryRecords = api.RecordKind[directory]{Name: "directory"}

	storedHomes       = decoded.Records[[]Home]{Kind: homeRecords}
	storedDirectories = decoded.Records[directory]{Kind: directoryRecords}
)

// State answers questions about the homes and directories of one snapshot.
type State struct {
	snap        *api.Snapshot
	homes       map[string][]*[]Home
	directories map[string][]*directory

	// These fields are filled at their first use.
	users   *pathIndex[user]
	held    *pathIndex[heldPath]
	shared  map[string]bool
	written map[string]bool // see isWritten
}

// Read returns the state of a snapshot.
func Read(snap *api.Snapshot) *State {
	s := &State{snap: snap}
	s.homes, _ = storedHomes.Of(snap) // the next task that runs replaces an unreadable record
	s.directories, _ = storedDirectories.Of(snap)
	return s
}

// stored returns the recorded homes of a service. The caller must not change them.
func (s *State) stored(service string) []Home {
	if values := s.homes[service]; len(values) > 0 {
		return *values[0]
	}
	return nil
}

// directory returns the record of a path, or nil. The caller must not change it.
func (s *State) directory(source string) *directory {
	if values := s.directories[path.Clean(source)]; len(values) > 0 {
		return values[0]
	}
	return nil
}

func (s *State) isMade(source string) bool {
	d := s.directory(source)
	return d != nil && d.Made
}

// isShared reports whether a path is known to be on a network file system.
func (s *State) isShared(source string) bool {
	if s.shared == nil {
		s.shared = map[string]bool{}
		for _, svc := range s.snap.Services {
			for _, shared := range svc.SharedPaths {
				s.shared[path.Clean(shared)] = true
			}
		}
	}
	return s.shared[path.Clean(source)]
}

// suitable returns the nodes that satisfy a service's constraints, sorted. Nodes that are down or drained count: they
// keep their files.
func (s *State) suitable(svc *api.Service) (nodes []api.NodeID) {
	for _, n := range api.Sorted(s.snap.Nodes) {
		if find.Suits(&svc.Spec.Placement, n) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// user is a bind mount with its service.
type user struct {
	service *api.Service
	mount   *api.Mount
}

// usersAround returns the bind mounts that show some of a path's files.
func (s *State) usersAround(source string) []user {
	if s.users == nil {
		s.users = newPathIndex[user](s)
		for _, svc := range api.Sorted(s.snap.Services) {
			for i := range svc.Spec.Task.Mounts {
				if m := &svc.Spec.Task.Mounts[i]; mayBeData(&svc.Spec, m) || s.isMade(m.Source) {
					s.users.add(m.Source, user{svc, m})
				}
			}
		}
	}
	return s.users.around(source)
}

// heldPath is the stored home of a directory, with the name of its service.
type heldPath struct {
	Home
	holder    string
	isRemoved bool // that service
}

// homesAround returns the stored homes of the directories that have some of a path's files. Those of removed services
// come last, because the files may have moved since.
func (s *State) homesAround(source string) []heldPath {
	if s.held == nil {
		s.held = newPathIndex[heldPath](s)
		existing := namesOf(s.snap)
		for _, name := range api.SortedKeys(s.homes) {
			for _, h := range s.stored(name) {
				if !h.IsAnonymous() {
					s.held.add(h.Path, heldPath{h, name, !existing[name]})
				}
			}
		}
	}
	var present, removed []heldPath
	for _, h := range s.held.around(source) {
		if h.isRemoved {
			removed = append(removed, h)
		} else {
			present = append(present, h)
		}
	}
	return append(present, removed...)
}

// namesOf returns the names of a state's services.
func namesOf(snap *api.Snapshot) map[string]bool {
	names := make(map[string]bool, len(snap.Services))
	for _, svc := range snap.Services {
		names[svc.Spec.Name] = true
	}
	return names
}

// outerDirectories returns the recorded directories that contain a path, innermost first. A directory without a record
// is on every node, like /srv, and so ties nothing together.
func (s *State) outerDirectories(source string) (outer []string) {
	for dir := path.Dir(path.Clean(source)); len(dir) > 1; dir = path.Dir(dir) {
		if s.directory(dir) != nil && !IsOfSystem(dir) {
			outer = append(outer, dir)
		}
	}
	return outer
}

// pathIndex finds values by paths that are the same or nested.
type pathIndex[T any] struct {
	state     *State
	at, below map[string][]T
}

func newPathIndex[T any](s *State) *pathIndex[T] {
	return &pathIndex[T]{s, map[string][]T{}, map[string][]T{}}
}

func (x *pathIndex[T]) add(source string, value T) {
	source = path.Clean(source)
	x.at[source] = append(x.at[source], value)
	for _, dir := range x.state.outerDirectories(source) {
		x.below[dir] = append(x.below[dir], value)
	}
}

// around returns the values of a path, then those of the paths below it, and then those of the paths that contain it.
func (x *pathIndex[T]) around(source string) []T {
	source = path.Clean(source)
	values := slices.Concat(x.at[source], x.below[source])
	for _, dir := range x.state.outerDirectories(source) {
		values = append(values, x.at[dir]...)
	}
	return values
}
