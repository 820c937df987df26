package home

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// Step is the leader's planner. It records where tasks have written, and forgets what nothing can return to.
func Step(snap *api.Snapshot) (changes []api.Change) {
	s := Read(snap)
	homes := make(map[string][]Home, len(s.homes))
	for name := range s.homes {
		homes[name] = s.stored(name)
	}
	made := map[string]directory{}
	for _, t := range lastStarted(snap) {
		svc := snap.Services[t.ServiceID]
		if next := s.followTask(homes[svc.Spec.Name], svc, t); len(next) > 0 || homes[svc.Spec.Name] != nil {
			homes[svc.Spec.Name] = next
		}
		s.noteMade(made, svc, t)
	}
	if len(homes)+len(s.directories) == 0 {
		return nil
	}
	for _, svc := range snap.Services {
		if len(svc.Spec.Placement.Constraints) > 0 && homes[svc.Spec.Name] != nil {
			homes[svc.Spec.Name] = s.followSharers(homes[svc.Spec.Name], svc)
		}
	}
	services := namesOf(snap)
	used := usedPaths(services, homes)
	for _, name := range api.SortedKeys(homes) {
		homes[name] = s.withoutGone(homes[name], services[name], used)
		changes = append(changes, s.putHomes(name, homes[name])...)
	}
	return append(changes, s.planDirectories(made, homes)...)
}

// lastStarted returns the newest task of each replica that has started with mounts or anonymous volumes, oldest first.
func lastStarted(snap *api.Snapshot) []*api.Task {
	type replica struct {
		service api.ServiceID
		slot    int
	}
	last := map[replica]*api.Task{}
	for _, t := range snap.Tasks {
		hasFiles := len(t.Spec.Mounts) > 0 || t.Status.AnonymousVolumes != ""
		wasLostEarly := t.Status.State == api.TaskOrphaned && t.Status.ContainerID == "" && t.ReadySince.IsZero()
		if !hasFiles || t.Slot == 0 || !t.HasStarted() || wasLostEarly || snap.Services[t.ServiceID] == nil || snap.Nodes[t.NodeID] == nil {
			continue
		}
		if other := last[replica{t.ServiceID, t.Slot}]; other == nil || t.CompareAge(other) > 0 {
			last[replica{t.ServiceID, t.Slot}] = t
		}
	}
	return slices.SortedFunc(maps.Values(last), (*api.Task).CompareAge)
}

// hasWorked reports whether a task has been ready, or has done its work.
func hasWorked(t *api.Task) bool {
	return t.IsRunning() || t.Status.State == api.TaskComplete || !t.ReadySince.IsZero()
}

// followTask returns a service's homes after the newest task of a slot has started. It does not change homes.
func (s *State) followTask(homes []Home, svc *api.Service, t *api.Task) []Home {
	node := s.snap.Nodes[t.NodeID]
	isAbandonedHere := func(h Home) bool { return h.Abandoned && h.Node == node.ID }
	isLeaving := node.Availability == api.AvailabilityDrain && slices.ContainsFunc(homes, isAbandonedHere)
	isTemporary := t.Spec.Attended != nil || strings.HasPrefix(svc.Spec.Name, api.ScratchPrefix)
	if isLeaving || isTemporary {
		return homes
	}
	if t.IsRunning() {
		homes = withoutEnded(homes, svc, t)
	}
	for _, next := range s.homesOfTask(svc, t) {
		at := slices.IndexFunc(homes, func(h Home) bool {
			return h.Slot == next.Slot && (h.isDirectory(next.Path) || h.IsAnonymous() && next.IsAnonymous())
		})
		switch {
		case at < 0 && (!t.Status.Removed || !next.IsAnonymous()):
			homes = sortedHomes(append(slices.Clone(homes), next))
		case at < 0, homes[at] == next:
		case t.IsRunning(), homes[at].Node != node.ID && (homes[at].Abandoned || hasWorked(t) && s.chosenNode(svc, homes[at]) == node.ID):
			homes = slices.Clone(homes)
			homes[at] = next
		}
	}
	return homes
}

// followSharers returns a service's homes after another service has started on the node that the user has chosen for
// their directory. The service itself may not run for a long time, as a job or a step. It does not change homes.
func (s *State) followSharers(homes []Home, svc *api.Service) []Home {
	for i, h := range homes {
		if h.IsAnonymous() || h.Slot != 0 || !s.isMade(h.Path) {
			continue
		}
		chosen := s.snap.Nodes[s.chosenNode(svc, h)]
		if chosen != nil && slices.ContainsFunc(s.homesAround(h.Path), func(o heldPath) bool { return o.Node == chosen.ID && !o.Abandoned && !o.isRemoved }) {
			homes = slices.Clone(homes)
			homes[i] = Home{Node: chosen.ID, Hostname: chosen.Hostname, Path: h.Path}
		}
	}
	return homes
}

func sortedHomes(homes []Home) []Home {
	slices.SortFunc(homes, func(a, b Home) int { return cmp.Or(a.Slot-b.Slot, cmp.Compare(a.Path, b.Path)) })
	return homes
}

// homesOfTask returns the homes that a task makes by starting. A directory that its user has made on several nodes
// holds a task only once it has worked there: the first node may have the wrong permissions.
func (s *State) homesOfTask(svc *api.Service, t *api.Task) (homes []Home) {
	here := Home{Node: t.NodeID, Hostname: s.snap.Nodes[t.NodeID].Hostname}
	if dir := s.anonymousDatabase(svc, t); dir != "" && hasWorked(t) {
		h := here
		h.Path, h.Owner, h.Slot = dir, svc.ID, t.Slot
		homes = append(homes, h)
	}
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		r := s.roleOf(svc, m)
		isSurplus := r == alone && t.Slot > max(svc.Spec.Replicas, 1)
		if !r.holds() || m.ReadOnly || isSurplus || !mountsPath(&svc.Spec, m.Source) || !hasWorked(t) && !s.isMade(m.Source) {
			continue
		}
		h := here
		h.Path, h.Slot = m.Source, r.key(t.Slot)
		homes = append(homes, h)
	}
	return homes
}

// anonymousDatabase returns the mount point of the anonymous volume with a task's database; "" if no such volume holds
// the task. Swarm moves such a database, so one of Docker's API waits only if it has missed its named volume.
func (s *State) anonymousDatabase(svc *api.Service, t *api.Task) string {
	if svc.Spec.Mode != api.ModeReplicated {
		return ""
	}
	dir := database.AnonymousDir(t)
	if dir == "" || !s.snap.FollowsSwarm(svc) {
		return dir
	}
	if m := database.MisplacedIn(t); m != nil && m.Mount.NamedVolume() {
		return dir
	}
	return ""
}

// withoutEnded returns the homes without the anonymous volume that a running task no longer writes to. It also leaves
// out the directories that are two updates old, if the service has others. The last ones stay, because the service
// may only be changed for a repair.
func withoutEnded(homes []Home, svc *api.Service, t *api.Task) []Home {
	isMounted := func(h Home) bool { return !h.IsAnonymous() && mountsPath(&svc.Spec, h.Path) }
	isEnded := func(h Home) bool {
		if h.IsAnonymous() {
			return h.Slot == t.Slot && (!t.Status.AnonymousData().Has(h.Path) || database.HasLeft(t, h.Path))
		}
		return !isMounted(h) && !mountsPath(svc.Previous, h.Path) && slices.ContainsFunc(homes, isMounted)
	}
	if !slices.ContainsFunc(homes, isEnded) {
		return homes
	}
	return slices.DeleteFunc(slices.Clone(homes), isEnded)
}

// mountsPath reports whether a spec, which may be nil, has a bind mount of a path.
func mountsPath(spec *api.ServiceSpec, source string) bool {
	return spec != nil && slices.ContainsFunc(spec.Task.Mounts, func(m api.Mount) bool {
		return m.Type == api.MountBind && path.Clean(m.Source) == path.Clean(source)
	})
}

// nodePath is a path on one node.
type nodePath struct {
	node api.NodeID
	path string
}

// usedPaths returns the directories that are homes of existing services.
func usedPaths(services map[string]bool, homes map[string][]Home) map[nodePath]bool {
	used := map[nodePath]bool{}
	for name := range services {
		for _, h := range homes[name] {
			if !h.IsAnonymous() {
				used[nodePath{h.Node, h.Path}] = true
			}
		}
	}
	return used
}

// withoutGone leaves out the anonymous volumes of removed services. It also leaves out their directories, if the node is
// removed or another service has taken the directory over.
func (s *State) withoutGone(homes []Home, serviceExists bool, used map[nodePath]bool) []Home {
	isGone := func(h Home) bool {
		if h.IsAnonymous() {
			return s.snap.Services[h.Owner] == nil
		}
		return !serviceExists && (s.snap.Nodes[h.Node] == nil || used[nodePath{h.Node, h.Path}])
	}
	if !slices.ContainsFunc(homes, isGone) {
		return homes
	}
	return slices.DeleteFunc(slices.Clone(homes), isGone)
}

// noteMade adds to made the directories that a task's node has created, and that their records lack. A directory without
// data counts only inside another one, which its creation could bring back.
func (s *State) noteMade(made map[string]directory, svc *api.Service, t *api.Task) {
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		source := path.Clean(m.Source)
		if !slices.Contains(t.Creates, m.Source) || !s.isMade(source) || t.Status.Removed {
			continue
		}
		d, isNoted := made[source]
		if !isNoted {
			d = *s.directory(source)
		}
		matters := !m.ReadOnly && s.roleOf(svc, m) != onEachNode || s.isInHomeOn(t.NodeID, source)
		if matters && !slices.Contains(d.Used, t.NodeID) && !s.isAbandonedOn(t.NodeID, source) {
			d.Used = slices.Sorted(slices.Values(append(slices.Clone(d.Used), t.NodeID)))
			made[source] = d
		}
	}
}

// planDirectories stores the directories in made, and deletes the records that no service or home needs.
func (s *State) planDirectories(made map[string]directory, homes map[string][]Home) (changes []api.Change) {
	needed := map[string]bool{}
	for _, svc := range s.snap.Services {
		for _, spec := range []*api.ServiceSpec{&svc.Spec, cmp.Or(svc.Previous, &svc.Spec)} {
			for i := range spec.Task.Mounts {
				needed[nodePathOf(&spec.Task.Mounts[i])] = true
			}
		}
	}
	for _, ofService := range homes {
		for _, h := range ofService {
			needed[path.Clean(h.Path)] = true
		}
	}
	for _, source := range api.SortedKeys(s.directories) {
		if d, isNew := made[source]; isNew {
			changes = append(changes, s.putDirectory(source, d)...)
		} else if !needed[source] {
			changes = append(changes, directoryRecords.Delete(s.snap, source)...)
		}
	}
	return changes
}
