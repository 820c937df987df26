package home

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// role is what a path of the node is to a service.
type role int

const (
	// whereItIs: a task may run on any node that has the path.
	whereItIs role = iota
	// onEachNode: orch creates the directory on any node, and no task returns to it.
	onEachNode
	// alone: the directory holds one replica.
	alone
	// together: orch has created the directory, and keeps all its users on that node.
	together
)

func (r role) holds() bool { return r == alone || r == together }

// key returns the value of Home.Slot for a slot's directory.
func (r role) key(slot int) int {
	if r == together || slot == 1 {
		return 0
	}
	return slot
}

// roleOf returns the role of one of a service's mounts.
func (s *State) roleOf(svc *api.Service, m *api.Mount) role {
	switch {
	case m.Type != api.MountBind:
		return whereItIs
	case !s.isMade(m.Source):
		if s.holdsItsReplica(svc, m) {
			return alone
		}
		return whereItIs
	case svc.Spec.Mode.Global(), !mayBeData(&svc.Spec, m) && !s.isWritten(m.Source): // logs follow the data around them
		return onEachNode
	case s.isShared(m.Source), database.AllowsMany(&svc.Spec, m), s.snap.FollowsSwarm(svc):
		return whereItIs
	case !m.ReadOnly && (hasPlaceholder(m.Source) || s.isOneOfSeveralServers(svc, m)):
		return alone
	case !hasPlaceholder(m.Source) && (!m.ReadOnly || s.isWritten(m.Source)):
		return together
	case len(s.directory(m.Source).Used) > 0: // it reads files that were written earlier
		return whereItIs
	}
	return onEachNode
}

func hasPlaceholder(source string) bool { return strings.Contains(source, "{{") }

// holdsItsReplica is the rule for a directory that orch has not created. Several replicas may each find the same files
// there, and so may the server of a database that its user calls a singleton.
func (s *State) holdsItsReplica(svc *api.Service, m *api.Mount) bool {
	spec := &svc.Spec
	if spec.Mode != api.ModeReplicated || spec.Replicas > 1 || !s.isData(svc, m) {
		return false
	}
	return !spec.Task.Singleton || !database.IsServer(spec)
}

// isData reports whether a service writes data to a mount, and nothing says that other nodes have the same files.
// The services of Docker's API have no such data: Swarm moves them.
func (s *State) isData(svc *api.Service, m *api.Mount) bool {
	if m.ReadOnly || !mayBeData(&svc.Spec, m) || s.isSettingsFile(m) {
		return false
	}
	return !slices.Contains(svc.SharedPaths, m.Source) && !database.AllowsMany(&svc.Spec, m) && !s.snap.FollowsSwarm(svc)
}

// isSettingsFile reports whether the nodes have found a file at a mount's source, and the program's name for it is not
// that of a database.
func (s *State) isSettingsFile(m *api.Mount) bool {
	d := s.directory(m.Source)
	return d != nil && d.IsFile && !slices.Contains(writtenEndings, endingOf(m.Target))
}

// DataDirectories returns the mounts of a service for which isData holds.
func DataDirectories(snap *api.Snapshot, svc *api.Service) (mounts []*api.Mount) {
	s := Read(snap)
	for i := range svc.Spec.Task.Mounts {
		if m := &svc.Spec.Task.Mounts[i]; s.isData(svc, m) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// isWritten reports whether a service that is not global writes data to a directory, or to one around or below it.
func (s *State) isWritten(source string) bool {
	if s.written == nil {
		s.written = map[string]bool{}
	}
	if _, isKnown := s.written[source]; !isKnown {
		s.written[source] = slices.ContainsFunc(s.usersAround(source), func(u user) bool { return !u.service.Spec.Mode.Global() && s.isData(u.service, u.mount) })
	}
	return s.written[source]
}

// isOneOfSeveralServers reports whether a mount has the files of a database, and another server has the same path.
// Two servers must not share a directory.
func (s *State) isOneOfSeveralServers(svc *api.Service, m *api.Mount) bool {
	if database.NodePathOf(&svc.Spec) != m.Source {
		return false
	}
	isRival := func(u user) bool {
		return u.service.ID != svc.ID && u.mount.Source == m.Source && database.Succeeds(&u.service.Spec, &svc.Spec)
	}
	return svc.Spec.Replicas > 1 || slices.ContainsFunc(s.usersAround(m.Source), isRival)
}
