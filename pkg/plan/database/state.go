package database

import (
	"github.com/orch-dev/orch/pkg/api"
)

// Paths says for each path that a server mounts whether the path is on a network file system. A path has no entry if
// that is unknown: the nodes were not asked, or a node did not answer.
type Paths map[string]bool

// State answers questions about the servers of one snapshot.
type State struct {
	snap    *api.Snapshot
	found   Paths
	volumes api.SharedVolumes

	noted   Paths    // by services; see SharesPath
	servers []server // see tasks.go
	listed  bool     // servers is filled

	ready map[api.ServiceID]map[api.SlotKey]*api.Task // see lastReady
}

// Read returns the state of a snapshot. found may be nil, and overrides what the snapshot says about paths.
func Read(snap *api.Snapshot, found Paths) *State {
	return &State{snap: snap, found: found, volumes: snap.SharedVolumes()}
}

// Scope says which tasks see the same directory.
type Scope int

const (
	Local    Scope = iota // those on one node
	Mirrored              // all, and they run on one node
	Shared                // all, on any node
)

// Scope returns the scope of a directory.
func (s *State) Scope(dir Directory) Scope {
	switch {
	case s.SharesPath(dir.NodePath()):
		return Shared
	case !dir.Mount.NamedVolume():
		return Local
	}
	return s.volumeScope(dir.Mount, dir.Source)
}

func (s *State) volumeScope(m *api.Mount, name string) Scope {
	switch {
	case s.volumes.Has(m, name):
		return Shared
	case api.Mirrors.Encoded(s.snap)[name] != nil:
		return Mirrored
	}
	return Local
}

// SharesPath reports whether a node's path is known to be on a network file system.
func (s *State) SharesPath(path string) bool {
	if path == "" {
		return false
	}
	if shared, known := s.found[path]; known {
		return shared
	}
	if s.noted == nil {
		s.noted = Paths{}
		for _, svc := range s.snap.Services {
			for _, noted := range svc.SharedPaths {
				s.noted[noted] = true
			}
		}
	}
	return s.noted[path]
}

// NodePathOf returns the node's path in which a service's servers keep their files; "" if there is none.
func NodePathOf(spec *api.ServiceSpec) string {
	data, isServer := RecognizeService(spec).Files()
	if !isServer {
		return ""
	}
	return data.NodePath()
}

// suitable returns the nodes that satisfy a service's constraints. Nodes that are down or drained count, so that an
// outage changes no verdict on a spec.
func (s *State) suitable(spec *api.ServiceSpec) (nodes []api.NodeID) {
	for _, n := range api.Sorted(s.snap.Nodes) {
		if _, unmet := spec.Placement.Unmet(n); !unmet {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}
