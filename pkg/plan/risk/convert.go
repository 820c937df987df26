package risk

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// orch can mirror and back up only named volumes. So an override first gives the data of directories and of anonymous
// volumes such a volume, and its deploy copies the files.

// Conversion is a stack with named volumes in place of its directories and anonymous volumes.
type Conversion struct {
	// Snapshot is the state just after a deploy of that change.
	Snapshot *api.Snapshot
	// left has a sentence for each place that stays as it is.
	left []string
}

// IsFile asks the node of an import whether its source is a file, and no directory.
type IsFile func(*api.VolumeImport) (bool, error)

// converter changes the mounts of one stack.
type converter struct {
	Conversion
	before *api.Snapshot
	stack  string
	isFile IsFile
}

// Convert gives the data of a stack named volumes, unless its risk is accepted.
func Convert(snap *api.Snapshot, stack string, isFile IsFile) Conversion {
	c := &converter{Conversion: Conversion{Snapshot: snap}, before: snap, stack: stack, isFile: isFile}
	for _, dir := range c.outermostData() {
		c.note(dir, c.convertDirectory(dir))
	}
	for _, svc := range c.services() {
		for _, target := range c.anonymousData(svc) {
			c.note("The anonymous volume of "+svc.Spec.Name+" at "+target, c.convertAnonymous(svc, target))
		}
	}
	c.forgetTasks()
	return c.Conversion
}

func (c *converter) note(place string, refusal error) {
	if refusal != nil {
		c.left = append(c.left, fmt.Sprintf("%s gets no named volume: %v", place, refusal))
	}
}

// services returns the stack's services, with the changes so far.
func (c *converter) services() []*api.Service {
	return slices.DeleteFunc(find.Services(c.Snapshot, c.stack), isTemporary)
}

// forgetTasks removes the tasks of the changed services. Their reports on files are about the old mounts.
func (c *converter) forgetTasks() {
	var changes []api.Change
	for _, t := range c.Snapshot.Tasks {
		if c.Snapshot.Services[t.ServiceID] != c.before.Services[t.ServiceID] {
			changes = append(changes, api.Change{Task: t, Delete: true})
		}
	}
	c.Snapshot = c.Snapshot.With(changes)
}

// outermostData returns the stack's data directories that are in no other one, sorted.
func (c *converter) outermostData() (outermost []string) {
	var all []string
	for _, svc := range c.services() {
		for _, m := range home.DataDirectories(c.before, svc) {
			if !accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: m.Source}) {
				all = append(all, path.Clean(m.Source))
			}
		}
	}
	slices.Sort(all)
	for _, dir := range all {
		if !slices.ContainsFunc(outermost, func(outer string) bool { return api.IsWithin(dir, outer) }) {
			outermost = append(outermost, dir)
		}
	}
	return outermost
}

func (c *converter) misplaced(svc *api.Service) []*database.Misplaced {
	return database.Read(c.before, nil).MisplacedOf(c.before.Services[svc.ID])
}

// anonymousData returns the mount points of a service's anonymous volumes with files. A database that misses its named
// volume, or that is in its container, has none here: its own file must correct the mount.
func (c *converter) anonymousData(svc *api.Service) (targets []string) {
	missesVolume := func(m *database.Misplaced) bool { return m.Mount.NamedVolume() || !m.InVolume }
	if svc.Spec.Mode.Job() || slices.ContainsFunc(c.misplaced(svc), missesVolume) {
		return nil
	}
	for _, h := range home.Of(c.before, c.before.Services[svc.ID], 1) {
		if h.IsAnonymous() {
			targets = append(targets, h.Path)
		}
	}
	for _, t := range find.Tasks(c.before, svc.ID) {
		if data := t.Status.AnonymousData(); t.IsLive() && !accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: string(data)}) {
			targets = append(targets, data.All()...)
		}
	}
	slices.Sort(targets)
	return slices.DeleteFunc(slices.Compact(targets), func(target string) bool {
		isReplaced := slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool { return m.Source != "" && path.Clean(m.Target) == target })
		return isReplaced || accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: target})
	})
}

func (c *converter) convertAnonymous(svc *api.Service, target string) error {
	name := c.newName(svc, target, nil)
	spec := c.Snapshot.Services[svc.ID].Spec
	spec.Task.Mounts = withMount(spec.Task.Mounts, api.Mount{Type: api.MountVolume, Source: name, Target: target})
	next, err := c.with([]api.ServiceSpec{spec}, []string{name})
	if err == nil {
		c.Snapshot = next
	}
	return err
}

// part is the place of a path in a new volume.
type part struct{ path, volume, subpath string }

// convertDirectory gives a directory one volume, of which the paths in it are subpaths. Engines without subpaths get one
// volume for each path.
func (c *converter) convertDirectory(dir string) error {
	parts, err := c.partsOf(dir)
	if err != nil {
		return err
	}
	var names []string
	for _, p := range parts {
		names = append(names, p.volume)
	}
	next, err := c.with(c.specsWith(parts), names)
	if err != nil {
		return err
	}
	for i, p := range parts {
		isFile, err := c.isFile(volume.ImportOf(next, p.volume))
		switch {
		case err != nil:
			return fmt.Errorf("%w. Print this file again when that is fixed", err)
		case isFile && !hasSubpaths(c.before):
			return fmt.Errorf("%s is a file, and a volume can replace one only from Docker %d on", p.path, subpathEngine)
		case isFile:
			parts[i].subpath = path.Base(p.path)
		}
	}
	if next, err = c.with(c.specsWith(parts), names); err == nil {
		c.Snapshot = next
	}
	return err
}

// partsOf returns the paths in a directory that get volumes, outer ones first.
func (c *converter) partsOf(dir string) (parts []part, _ error) {
	users := map[string]*api.Service{} // by path
	for _, svc := range slices.Backward(c.services()) {
		for _, m := range svc.Spec.Task.Mounts {
			switch {
			case m.Type != api.MountBind || !api.IsWithin(m.Source, dir):
			case svc.Spec.Mode.Global() || strings.Contains(m.Source, "{{"):
				return nil, fmt.Errorf("each task of %s has its own", svc.Spec.Name)
			case slices.ContainsFunc(c.misplaced(svc), func(m *database.Misplaced) bool { return !m.InVolume }):
				return nil, fmt.Errorf("the database of %s is in its container, and would end with its task: see `orch doctor`", svc.Spec.Name)
			case path.Clean(m.Source) == dir || !hasSubpaths(c.before):
				users[path.Clean(m.Source)] = svc
			}
		}
	}
	for _, p := range api.SortedKeys(users) {
		parts = append(parts, part{path: p, volume: c.newName(users[p], p, parts)})
	}
	return parts, nil
}

// subpathEngine is the first version of Docker that can mount a part of a volume.
const subpathEngine = 26

func hasSubpaths(snap *api.Snapshot) bool {
	for _, n := range snap.Nodes {
		major, _, _ := strings.Cut(n.Info.EngineVersion, ".")
		if number, _ := strconv.Atoi(major); number < subpathEngine { // an unknown version counts as old
			return false
		}
	}
	return true
}

// specsWith returns the specs of the services that change if these parts replace their paths.
func (c *converter) specsWith(parts []part) (specs []api.ServiceSpec) {
	for _, svc := range c.services() {
		spec, isChanged := svc.Spec, false
		for _, m := range svc.Spec.Task.Mounts {
			for _, next := range replacements(svc, c.before.Services[svc.ID], m, parts) {
				spec.Task.Mounts, isChanged = withMount(spec.Task.Mounts, next), true
			}
		}
		if isChanged {
			specs = append(specs, spec)
		}
	}
	return specs
}

// replacements returns the mounts that give a service the files that it has seen through a bind mount. A part below the
// mount's path is mounted inside it. A mount such as / or /srv is for watching the node, and stays as it is.
// So does the read-only code of a service that has its own mounts for its data below that. deployed is svc before any change.
func replacements(svc, deployed *api.Service, m api.Mount, parts []part) (mounts []api.Mount) {
	if m.Type != api.MountBind || svc.Spec.Mode.Global() {
		return nil
	}
	for _, p := range parts { // an inner part replaces an outer one
		if rest, isInPart := api.PathBelow(m.Source, p.path); isInPart {
			mounts = []api.Mount{{Type: api.MountVolume, Source: p.volume, Subpath: path.Join(p.subpath, rest), Target: m.Target, ReadOnly: m.ReadOnly}}
		}
	}
	isOwnData := func(o api.Mount) bool {
		return o.Type == api.MountBind && !o.ReadOnly && api.IsWithin(o.Source, m.Source)
	}
	isCode := m.ReadOnly && slices.ContainsFunc(deployed.Spec.Task.Mounts, isOwnData)
	if len(mounts) == 0 && (isCode || strings.Count(path.Clean(m.Source), "/") < 2) {
		return nil
	}
	for _, p := range parts {
		rest, isBelow := api.PathBelow(p.path, m.Source)
		target := path.Join(m.Target, rest)
		isHidden := slices.ContainsFunc(svc.Spec.Task.Mounts, func(o api.Mount) bool { return api.IsWithin(target, o.Target) && !api.IsWithin(m.Target, o.Target) })
		if isBelow && rest != "" && !isHidden {
			mounts = append(mounts, api.Mount{Type: api.MountVolume, Source: p.volume, Subpath: p.subpath, Target: target, ReadOnly: m.ReadOnly})
		}
	}
	return mounts
}

// withMount returns mounts with one more, which replaces a mount with its target, as in a later compose file.
func withMount(mounts []api.Mount, next api.Mount) []api.Mount {
	others := slices.DeleteFunc(slices.Clone(mounts), func(m api.Mount) bool { return path.Clean(m.Target) == path.Clean(next.Target) })
	return append(others, next)
}

// with returns the state in which services have these specs, and each of the volumes has its import.
func (c *converter) with(specs []api.ServiceSpec, volumes []string) (*api.Snapshot, error) {
	next := c.Snapshot
	for _, spec := range specs {
		svc := *next.ServiceByName(spec.Name)
		svc.Spec = spec
		next = next.With([]api.Change{{Service: &svc}})
	}
	imports := slices.DeleteFunc(change.Imports(c.before, specs), func(v *api.VolumeImport) bool { return !slices.Contains(volumes, v.Volume) })
	if len(imports) < len(volumes) {
		return nil, errors.New("orch can copy its files only if one node has them all, for all replicas")
	}
	for _, v := range imports {
		if left := change.LeftOnSources(next, v); len(left) > 0 {
			return nil, fmt.Errorf("%s has it too", left[0].Spec.Name)
		}
		changes, err := volume.PlanImport(next, v)
		if err != nil {
			return nil, err
		}
		next = next.With(changes)
	}
	return next, nil
}

// newName returns the name of a new volume for a service's path. The cluster has no trace of it, and no part has it.
func (c *converter) newName(svc *api.Service, of string, parts []part) string {
	key := keyOf(svc)
	if base := strings.Trim(notInKey.ReplaceAllString(path.Base(of), "-"), "-."); base != "" && base != key {
		key += "-" + base
	}
	records, used := volume.Read(c.Snapshot), map[string]bool{}
	for _, p := range parts {
		used[p.volume] = true
	}
	for _, other := range c.Snapshot.Services {
		for _, m := range other.Spec.Task.Mounts {
			used[m.Source] = true
		}
	}
	name := c.stack + "_" + key
	for n := 2; used[name] || len(records.Get(name).Copies)+len(records.Listed(name)) > 0 || records.Mirror(name) != nil; n++ {
		name = fmt.Sprintf("%s_%s-%d", c.stack, key, n)
	}
	return name
}
