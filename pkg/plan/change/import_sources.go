package change

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// This file finds the files that a change of mounts takes into named volumes. imports.go decides whether they are copied.

// exchange is a path or an anonymous volume in whose place a service gets a named volume.
type exchange struct {
	old    *api.Service
	source api.ImportSource
	volume string
	// isData is false for a path that the service only reads, and for one such as a log directory.
	isData bool
	// homes are the nodes that hold the service's tasks for its data, and used those on which it has run last.
	homes, used []api.NodeID
}

// Imports returns the copies that services need if they get these specs, sorted by volume. The imports have no IDs yet.
// A volume gets none unless all its files are on one node.
func Imports(snap *api.Snapshot, specs []api.ServiceSpec) (imports []*api.VolumeImport) {
	byName := make(map[string]*api.ServiceSpec, len(specs)) // a stack may have thousands of services
	for i := range specs {
		if slices.ContainsFunc(specs[i].Task.Mounts, takesImport) {
			byName[specs[i].Name] = &specs[i]
		}
	}
	if len(byName) == 0 {
		return nil
	}
	var all []exchange
	for _, old := range api.Sorted(snap.Services) {
		if next := byName[old.Spec.Name]; next != nil && mounts(&old.Spec, next) {
			all = append(all, exchangesOf(snap, old, &api.Service{ID: old.ID, Spec: *next})...)
		}
	}
	byVolume := map[string][]exchange{}
	for _, e := range all {
		byVolume[e.volume] = append(byVolume[e.volume], e)
	}
	for _, name := range api.SortedKeys(byVolume) {
		if v := importOf(snap, byVolume[name], all); v != nil {
			imports = append(imports, v)
		}
	}
	return imports
}

// takesImport reports whether a mount is one lasting volume in the engine's own directory.
func takesImport(m api.Mount) bool {
	isLocal := api.DriverName(m.Driver) == "" || m.Driver == "local"
	isInEngine := isLocal && len(m.DriverOptions) == 0 && !m.Shared
	isOneVolume := m.NamedVolume() && !strings.Contains(m.Source, "{{")
	return isOneVolume && isInEngine && !m.IsCache()
}

// exchangesOf returns what a service exchanges for named volumes. A service of Docker's API starts empty, as in Swarm.
func exchangesOf(snap *api.Snapshot, old, next *api.Service) (found []exchange) {
	if old.Spec.Mode.Global() || next.Spec.Mode.Global() || snap.FollowsSwarm(old) {
		return nil
	}
	data := home.DataDirectories(snap, old)
	for _, m := range old.Spec.Task.Mounts {
		to, mount := placeAt(next, m.Target)
		wasOnePath := isBind(m) && !strings.Contains(m.Source, "{{")
		getsVolume := mount != nil && takesImport(*mount)
		if !wasOnePath || !getsVolume {
			continue
		}
		found = append(found, exchange{
			old: old, source: api.ImportSource{Path: path.Clean(m.Source), Subpath: to.Path}, volume: to.Volume,
			isData: slices.ContainsFunc(data, func(d *api.Mount) bool { return d.Target == m.Target }),
			homes:  homeNodes(snap, old), used: usedNodes(snap, old),
		})
	}
	targets, node := anonymousVolumesOf(snap, old)
	for _, target := range targets {
		to, mount := placeAt(next, target)
		if mount != nil && path.Clean(mount.Target) == target && takesImport(*mount) {
			source := api.ImportSource{Path: target, Owner: old.ID, Subpath: to.Path}
			found = append(found, exchange{old: old, source: source, volume: to.Volume, isData: true, homes: []api.NodeID{node}})
		}
	}
	return found
}

func homeNodes(snap *api.Snapshot, svc *api.Service) (nodes []api.NodeID) {
	for slot := 1; slot <= max(svc.Spec.Replicas, 1); slot++ {
		for _, h := range home.Of(snap, svc, slot) {
			nodes = append(nodes, h.Node)
		}
	}
	return nodes
}

// usedNodes returns those of a service's last nodes on which one of its tasks has started.
func usedNodes(snap *api.Snapshot, svc *api.Service) (nodes []api.NodeID) {
	tasks := find.Tasks(snap, svc.ID)
	for _, n := range LastNodes(snap, svc) {
		hasStartedThere := func(t *api.Task) bool {
			return t.NodeID == n.ID && (t.Status.ContainerID != "" || t.IsRunning())
		}
		if slices.ContainsFunc(tasks, hasStartedThere) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// anonymousVolumesOf returns the mount points of the anonymous volumes of a service's only replica, and their node.
// A volume that its node has found empty counts too: Redis may write its first file as it stops.
func anonymousVolumesOf(snap *api.Snapshot, svc *api.Service) (targets []string, node api.NodeID) {
	if svc.Spec.Mode != api.ModeReplicated || svc.Spec.Replicas > 1 {
		return nil, ""
	}
	var last *api.Task
	for _, t := range find.Tasks(snap, svc.ID) {
		hadVolumes := t.Slot == 1 && t.NodeID != "" && t.Status.AnonymousVolumes != ""
		isNewest := last == nil || t.CompareAge(last) > 0
		if hadVolumes && isNewest {
			last = t
		}
	}
	if last != nil {
		targets, node = api.MountPoints(last.Status.AnonymousVolumes).All(), last.NodeID
	}
	for _, h := range home.Of(snap, svc, 1) {
		if h.IsAnonymous() && h.Node != node {
			targets, node = nil, h.Node
		}
		if h.IsAnonymous() && !slices.Contains(targets, h.Path) {
			targets = append(targets, h.Path)
		}
	}
	return slices.DeleteFunc(targets, func(target string) bool { return replacesAnonymous(&svc.Spec.Task, target) }), node
}

// overlaps reports whether two sources have files in common.
func overlaps(a, b api.ImportSource) bool {
	_, aInB := api.PathBelow(a.Path, b.Path)
	_, bInA := api.PathBelow(b.Path, a.Path)
	if a.Owner != "" || b.Owner != "" {
		return a.Owner == b.Owner && a.Path == b.Path
	}
	return aInB || bInA
}

// importOf returns the import for the exchanges of one volume, or nil. A path that no service writes to is not copied.
// The import runs on the node of the services that write to its paths, even if these services get another volume.
func importOf(snap *api.Snapshot, own, all []exchange) *api.VolumeImport {
	slices.SortStableFunc(own, func(a, b exchange) int { return cmp.Compare(a.source.Subpath, b.source.Subpath) })
	v := &api.VolumeImport{Volume: own[0].volume, Stack: own[0].old.Stack, Together: true}
	var homes, used []api.NodeID
	for _, e := range own {
		writers := slices.DeleteFunc(slices.Clone(all), func(o exchange) bool { return !o.isData || !overlaps(e.source, o.source) })
		if len(writers) == 0 {
			continue
		}
		for _, w := range writers {
			homes, used = append(homes, w.homes...), append(used, w.used...)
			v.Services = append(v.Services, w.old.ID)
		}
		v.Together = v.Together && e.source.Owner == "" && !database.IsServer(&e.old.Spec)
		if !addSource(v, e.source) {
			return nil
		}
	}
	if len(homes) == 0 {
		homes = used
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(homes)))
	if len(nodes) != 1 || snap.Nodes[nodes[0]] == nil {
		return nil
	}
	v.Node, v.Hostname = nodes[0], snap.Nodes[nodes[0]].Hostname
	v.Services = slices.Compact(slices.Sorted(slices.Values(v.Services)))
	return v
}

// addSource adds a source, unless an earlier one brings its files to the same place. It returns false if other files
// have that place.
func addSource(v *api.VolumeImport, next api.ImportSource) bool {
	for _, s := range v.Sources {
		subpath, has := s.SubpathOf(&api.Mount{Type: api.MountBind, Source: next.Path})
		isCopiedAlong := next.Owner == "" && has && subpath == next.Subpath // as a part of s
		if s == next || isCopiedAlong {
			return true
		}
		if s.Subpath == next.Subpath {
			return false
		}
	}
	v.Sources = append(v.Sources, next)
	return true
}
