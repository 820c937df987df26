package home

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// ToAsk returns the paths about which the nodes must be asked before services get these specs.
func ToAsk(specs []api.ServiceSpec) (paths []string) {
	for i := range specs {
		spec := &specs[i]
		for j := range spec.Task.Mounts {
			source := nodePathOf(&spec.Task.Mounts[j])
			for slot := 1; source != "" && slot <= max(spec.Replicas, 1); slot++ {
				paths = append(paths, inSlot(spec.Name, slot, source))
				if !hasPlaceholder(source) {
					break
				}
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), hasPlaceholder)
}

// Deploy is a change of services, with what the nodes have said about their paths.
type Deploy struct {
	Before, After *api.Snapshot
	Services      []*api.Service // of After
	Answers       Answers
	// MayCreate are the sources that the compose file lets orch create.
	MayCreate []string
	// OnlyNew leaves a path alone that a service has had before, even if it is missing.
	OnlyNew bool
}

// Plan returns the records that send the services' tasks to their paths, or let them create the directories. It refuses
// a path that a task would not find.
func (d Deploy) Plan() (changes []api.Change, warnings []string, _ error) {
	changes = PlanAnswers(d.Before, d.Answers)
	j := &judgement{Deploy: d, State: Read(d.After.With(changes)), records: map[string]directory{}, found: map[string][]Home{}}
	for _, svc := range d.Services {
		for i := range svc.Spec.Task.Mounts {
			j.judge(svc, &svc.Spec.Task.Mounts[i])
		}
	}
	var more []api.Change
	for _, source := range api.SortedKeys(j.records) {
		more = append(more, j.putDirectory(source, j.records[source])...)
	}
	for _, name := range api.SortedKeys(j.found) {
		more = append(more, j.putHomes(name, sortedHomes(slices.Concat(j.stored(name), j.found[name])))...)
	}
	return api.Merge(changes, more), j.warnings, api.Refuse(api.CodeInvalid, slices.Compact(j.problems))
}

// judgement collects the results of Deploy.Plan.
type judgement struct {
	Deploy
	*State
	records            map[string]directory // by clean path
	found              map[string][]Home    // by service
	problems, warnings []string
}

// sighting says which of a service's suitable nodes have a path.
type sighting struct {
	path         string
	have, lack   []api.NodeID
	silent, away []api.NodeID // without an answer: ready ones, and all others
}

func (j *judgement) look(svc *api.Service, source string, d directory) sighting {
	at := sighting{path: inSlot(svc.Spec.Name, 1, source)}
	for _, id := range j.suitable(svc) {
		switch {
		case j.Answers.lacks(id, at.path):
			at.lack = append(at.lack, id)
		case j.Answers.has(id, at.path), slices.Contains(d.Nodes, id), slices.Contains(d.Used, id):
			at.have = append(at.have, id)
		case j.snap.Nodes[id].State == api.NodeReady:
			at.silent = append(at.silent, id)
		default:
			at.away = append(at.away, id)
		}
	}
	return at
}

// judge decides about one mount.
func (j *judgement) judge(svc *api.Service, m *api.Mount) {
	source := nodePathOf(m)
	isNew := !j.hadPath(svc, source)
	if source == "" || j.OnlyNew && !isNew {
		return
	}
	d, isDecided := j.records[source]
	if stored := j.directory(source); stored != nil && !isDecided {
		d = *stored
	}
	at := j.look(svc, source, d)
	if isNew {
		j.findFiles(svc, m, at)
	}
	if isNew && len(at.have) > 1 && j.hasSecondWriter(svc, m) {
		d.Made = true
	} else if len(at.lack) == 0 {
		return
	}
	mayCreate := d.Made || slices.Contains(j.MayCreate, m.Source) && !isFile(source)
	isNowhere := len(at.have) == 0
	isFirstUse := isNowhere && !d.Made
	used := j.usedOn(svc, m)
	switch {
	case len(at.lack) == 0:
	case slices.Contains(at.lack, used):
		j.refuseVanished(svc, m, []api.NodeID{used})
	case isNowhere && used != "": // the node with the data is away
		d.Nodes = append(slices.Clone(d.Nodes), used)
	case isNowhere && !isNew && !d.Made && len(at.silent)+len(at.away) > 0: // the service has found it somewhere
		d.Nodes = slices.Concat(at.silent, at.away)
	case isNowhere && !isNew && j.hasMovableData(svc, m):
		j.refuseVanished(svc, m, at.lack)
	case isFirstUse && len(at.silent) > 0:
		j.problems = append(j.problems, fmt.Sprintf("service %s mounts %s, which may exist only on %s, and that node does not answer: try again",
			svc.Spec.Name, m.NodePath(), j.hostnames(at.silent)))
	case isFirstUse && mayCreate && j.mayBeOnALostNode(svc, m, at):
		j.refuseGuess(svc, m, j.undrained(at.away))
	case mayCreate && (isNowhere || !m.ReadOnly && j.spreads(svc, m)):
		d.Made = true
		j.checkVersions(svc, at)
	case isNowhere && !hasPlaceholder(source):
		j.problems = append(j.problems, fmt.Sprintf("service %s mounts %s, which exists on none of the nodes that can run the service (%s): create it there, or use a volume",
			svc.Spec.Name, m.NodePath(), j.hostnames(at.lack)))
	case svc.Spec.Mode.Global() && !d.Made:
		j.warnings = append(j.warnings, fmt.Sprintf("service %s mounts %s, which does not exist on %s: tasks cannot start there; create it, or add a constraint",
			svc.Spec.Name, m.NodePath(), j.hostnames(at.lack)))
	}
	if !hasPlaceholder(source) {
		j.records[source] = j.withAnswers(source, d, j.Answers)
	} else if d.Made {
		j.records[source] = directory{Made: true}
	}
}

// hasSecondWriter reports whether a directory would hold a single replica, and also that of another new service of its stack.
// On two nodes, each would miss the other's files. So orch keeps them together, as if it had created the directory.
func (j *judgement) hasSecondWriter(svc *api.Service, m *api.Mount) bool {
	isSecond := func(u user) bool {
		isOther := u.service.ID != svc.ID && u.service.Stack == svc.Stack && u.mount.Source == m.Source
		return isOther && j.holdsItsReplica(u.service, u.mount) && !j.hadPath(u.service, nodePathOf(m))
	}
	return svc.Stack != "" && !isFile(m.Source) && j.holdsItsReplica(svc, m) && slices.ContainsFunc(j.usersAround(m.Source), isSecond)
}

// hadPath reports whether a service has mounted a path before the change.
func (j *judgement) hadPath(svc *api.Service, source string) bool {
	old := j.Before.Services[svc.ID]
	return old != nil && slices.ContainsFunc(old.Spec.Task.Mounts, func(m api.Mount) bool { return nodePathOf(&m) == source })
}

// usedOn returns the node on which the first replica must find the data that it has written to a mount; "" if there is
// no such data. That is another node than the home if the user has chosen one.
func (j *judgement) usedOn(svc *api.Service, m *api.Mount) api.NodeID {
	h := j.ownHome(svc, 0, m.Source)
	if h == nil || h.Abandoned || !j.roleOf(svc, m).holds() {
		return ""
	}
	return cmp.Or(j.chosenNode(svc, *h), h.Node)
}

// hasMovableData reports whether a deployed service has used a directory for data that holds no task: a database that may
// move, or anything on a network file system.
func (j *judgement) hasMovableData(svc *api.Service, m *api.Mount) bool {
	old := j.Before.Services[svc.ID]
	isData := database.NodePathOf(&old.Spec) == m.NodePath() || slices.Contains(old.SharedPaths, m.NodePath())
	record := Read(j.Before).directory(m.NodePath())
	hasExisted := record == nil || len(record.Nodes)+len(record.Used) > 0
	return isData && hasExisted && !hasPlaceholder(m.Source) && !j.isAbandoned(m.Source)
}

func (j *judgement) refuseVanished(svc *api.Service, m *api.Mount, nodes []api.NodeID) {
	what := "data"
	if database.NodePathOf(&svc.Spec) == m.NodePath() {
		what = "database"
	}
	j.problems = append(j.problems, fmt.Sprintf("service %s has its %s in %s, which does not exist on %s: bring the data there, as by mounting its disk. "+
		"To start empty, create the directory", svc.Spec.Name, what, m.NodePath(), j.hostnames(nodes)))
}

// mayBeOnALostNode reports whether a node that is down may have the files that a service expects in a directory.
func (j *judgement) mayBeOnALostNode(svc *api.Service, m *api.Mount, at sighting) bool {
	return mayBeData(&svc.Spec, m) && !j.spreads(svc, m) && len(j.undrained(at.away)) > 0
}

// undrained leaves out the nodes on which the user wants no tasks.
func (j *judgement) undrained(nodes []api.NodeID) []api.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id api.NodeID) bool { return j.snap.Nodes[id].Availability == api.AvailabilityDrain })
}

func (j *judgement) refuseGuess(svc *api.Service, m *api.Mount, lost []api.NodeID) {
	j.problems = append(j.problems, fmt.Sprintf("service %s mounts %s, which may exist only on %s, and that node is down: deploy when it is back. "+
		"To start empty, create the directory on another node, or run `orch node drain %s`",
		svc.Spec.Name, m.NodePath(), j.hostnames(lost), j.snap.Nodes[lost[0]].Hostname))
}

// spreads reports whether each task of a service needs a directory of its own, also if some nodes have that path.
// A path with placeholders does only if it is new: the user may have prepared the directories of all slots.
// Global services, logs, and database servers with the same path get a directory on each node.
func (j *judgement) spreads(svc *api.Service, m *api.Mount) bool {
	if IsOfSystem(m.Source) || hasPlaceholder(m.Source) {
		return false
	}
	return svc.Spec.Mode.Global() || HasLogs(m) || j.isOneOfSeveralServers(svc, m)
}

// checkVersions refuses a directory that only nodes of the last release could create.
func (j *judgement) checkVersions(svc *api.Service, at sighting) {
	old := slices.DeleteFunc(slices.Clone(at.lack), j.createsDirectories)
	isStuck := len(old) == len(at.lack) && len(at.have) == 0
	if isStuck || len(old) > 0 && svc.Spec.Mode.Global() {
		j.problems = append(j.problems, fmt.Sprintf("service %s mounts %s, which does not exist on %s: create it there, or finish the upgrade, after which orch creates it",
			svc.Spec.Name, at.path, j.hostnames(old)))
	}
}

// findFiles gives a new directory of a single replica its home, if several nodes have the path and only one has files there.
func (j *judgement) findFiles(svc *api.Service, m *api.Mount, at sighting) {
	isInherited := func(h heldPath) bool { return h.isRemoved && h.isDirectory(m.Source) && j.mayJoin(svc, &h.Home) }
	if len(at.have) < 2 || !j.holdsItsReplica(svc, m) || j.ownHome(svc, 0, m.Source) != nil || slices.ContainsFunc(j.homesAround(m.Source), isInherited) {
		return
	}
	filled := slices.DeleteFunc(slices.Clone(at.have), func(id api.NodeID) bool {
		answer := j.Answers.ByNode[id]
		return answer != nil && slices.Contains(answer.Empty, at.path)
	})
	switch name := svc.Spec.Name; {
	case len(filled) == 1:
		j.found[name] = append(j.found[name], Home{Node: filled[0], Hostname: j.snap.Nodes[filled[0]].Hostname, Path: m.Source})
	case len(filled) > 1 && database.NodePathOf(&svc.Spec) == m.Source:
		j.warnings = append(j.warnings, fmt.Sprintf("service %s keeps a database in %s, which has files on %s. It stays on the node that its first task gets: "+
			"choose that with deploy.placement.constraints, or set x-orch: {singleton: true} for a shared path", name, m.Source, j.hostnames(filled)))
	}
}

func (s *State) hostnames(nodes []api.NodeID) string {
	var names []string
	for _, id := range nodes {
		names = append(names, s.snap.Nodes[id].Hostname)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
