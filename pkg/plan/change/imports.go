package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A service that gets an empty named volume in place of a directory or an anonymous volume keeps its files: the plan
// stores an api.VolumeImport. The old files stay, and are stale as soon as a task has started on the volume.

// planImports stores the imports of the plan. It comes before the features' checks, so a new mirror finds its data.
func (p *Plan) planImports() error {
	changed := p.ChangedIn(mounts)
	var specs []api.ServiceSpec
	for _, svc := range changed {
		specs = append(specs, svc.Spec)
	}
	for _, v := range Imports(p.in.Snapshot, specs) {
		if !p.mayFill(v) {
			continue
		}
		if err := p.checkReach(v); err != nil {
			return err
		}
		v.ID = p.in.NewID()
		v.Services = append(v.Services, otherWriters(p.after, v)...)
		changes, err := volume.PlanImport(p.after, v)
		if err != nil {
			return err
		}
		p.Add(changes...)
		p.Warn("volume %s gets a copy of %s: its tasks stop until that is complete. The old files stay there", v.Volume, v.From())
		for _, svc := range LeftOnSources(p.after, v) {
			p.Lapse(leftOnSource(svc, v))
		}
	}
	return p.findStaleFiles(changed)
}

// checkReach refuses an import whose node a service of the volume may not run on. Its tasks would stop for the copy,
// and then wait for ever.
func (p *Plan) checkReach(v *api.VolumeImport) error {
	node := p.after.Nodes[v.Node]
	for _, id := range v.Services {
		svc := p.after.Services[id]
		if node != nil && v.IsMountedBy(&svc.Spec.Task) && !find.Suits(&svc.Spec.Placement, node) {
			return api.Errorf(api.CodeConflict, "volume %s would get a copy of %s, but the constraints of service %s exclude that node: "+
				"deploy the volume without those constraints first, and then run `orch volume move %[1]s --node NODE`", shell.Word(v.Volume), v.From(), svc.Spec.Name)
		}
	}
	return nil
}

// mayFill reports whether an import's volume is still to be filled. If no node can tell whether it has files, the
// import's own node looks before it copies.
func (p *Plan) mayFill(v *api.VolumeImport) bool {
	if volume.ImportOf(p.after, v.Volume) != nil {
		return false
	}
	place := database.Place{Volume: v.Volume}
	hasFiles, known := p.survey.Contents.HasFiles(p.in.Snapshot, place)
	if origin := volume.OriginOf(p.after, v.Volume); origin != nil && (hasFiles || !known) {
		p.findStaleVolume(v, origin)
		return false
	}
	if hasFiles {
		p.Warn("volume %s has files already, so it gets no copy of %s", v.Volume, v.From())
		return false
	}
	mayBeElsewhere := func(n *api.Node) bool { return n.ID != v.Node && place.MayBeOn(n) }
	goesBack := func(id api.ServiceID) bool { return p.returns(p.in.Snapshot.Services[id], p.after.Services[id]) }
	if !known && (slices.ContainsFunc(v.Services, goesBack) || slices.ContainsFunc(api.Sorted(p.after.Nodes), mayBeElsewhere)) {
		return false
	}
	return volume.Read(p.after).MayImport(v.Volume, v.Node)
}

// otherWriters returns the further services of an import's stack that write to its sources, or to a directory above them.
// These services stop during the copy. Services of other stacks keep running; LeftOnSources lists the ones with the same files.
func otherWriters(snap *api.Snapshot, v *api.VolumeImport) (ids []api.ServiceID) {
	writes := func(m *api.Mount) bool {
		return slices.ContainsFunc(v.Sources, func(s api.ImportSource) bool { return overlaps(s, api.ImportSource{Path: m.Source}) })
	}
	for _, svc := range find.Services(snap, v.Stack) {
		if !slices.Contains(v.Services, svc.ID) && slices.ContainsFunc(home.DataDirectories(snap, svc), writes) {
			ids = append(ids, svc.ID)
		}
	}
	return ids
}

// LeftOnSources returns the services that go on with the old files of an import on its node, and do not get its volume.
func LeftOnSources(snap *api.Snapshot, v *api.VolumeImport) (left []*api.Service) {
	for _, svc := range api.Sorted(snap.Services) {
		mountsSource := func(m api.Mount) bool { _, has := v.SubpathOf(&m); return has }
		if v.IsMountedBy(&svc.Spec.Task) || !slices.ContainsFunc(svc.Spec.Task.Mounts, mountsSource) {
			continue
		}
		if slices.Contains(homeNodes(snap, svc), v.Node) || slices.Contains(LastNodes(snap, svc), snap.Nodes[v.Node]) {
			left = append(left, svc)
		}
	}
	return left
}

func leftOnSource(svc *api.Service, v *api.VolumeImport) Lapse {
	cause := fmt.Sprintf("service %s goes on with %s, while other services get a copy in the volume", svc.Spec.Name, v.From())
	return Lapse{
		Loss: LossSplit, Kind: api.KindVolume, Name: v.Volume, Stack: v.Stack, State: "split", Cause: cause,
		Why: fmt.Sprintf("the files of volume %s are split: %s", v.Volume, cause),
		Do:  "Give the volume to all services that share the directory",
	}
}

// findStaleVolume finds a service that has gone on with the old files of an import, and now gets that volume again.
func (p *Plan) findStaleVolume(v, origin *api.VolumeImport) {
	for _, id := range v.Services {
		svc := p.after.Services[id]
		if !v.IsMountedBy(&svc.Spec.Task) || !volume.UsesSource(origin, p.in.Snapshot.Services[id]) {
			continue
		}
		cause := fmt.Sprintf("the volume %s lacks what was written to %s since its one copy", v.Volume, origin.From())
		p.Lapse(Lapse{
			Loss: LossStale, Kind: api.KindService, Name: svc.Spec.Name, Stack: svc.Stack, State: "on old files", Cause: cause,
			Why: fmt.Sprintf("service %s gets old files: %s", svc.Spec.Name, cause),
			Do:  "For a new copy, give the volume another name",
		})
	}
}

// findStaleFiles finds the services that return to the old files of an import. No user confirms the return from a
// failed atomic release, so that is refused.
func (p *Plan) findStaleFiles(changed []*api.Service) error {
	deploy, _ := p.deploy()
	for _, next := range changed {
		for _, v := range volume.StaleOrigins(p.in.Snapshot, p.in.Snapshot.Services[next.ID], next) {
			cause := fmt.Sprintf("it returns to %s, which lacks what was written to the volume %s", v.From(), v.Volume)
			why := fmt.Sprintf("service %s gets old files: %s", next.Spec.Name, cause)
			if deploy.ReturnsFrom != 0 {
				return api.Errorf(api.CodeConflict, "%s", why)
			}
			p.Lapse(Lapse{
				Loss: LossStale, Kind: api.KindService, Name: next.Spec.Name, Stack: next.Stack, State: "on old files", Cause: cause, Why: why,
				Do: "Is a compose file missing, such as safe.yaml? To undo other changes, deploy a file that keeps the volume",
			})
		}
	}
	return nil
}

// undoesImport reports whether a move leads from a volume back to the files that it was to get. findStaleFiles judges that.
func (p *Plan) undoesImport(next *api.Service, move Move) bool {
	v := volume.ImportFor(p.in.Snapshot, move.From.Volume)
	return v != nil && volume.UsesSource(v, next) && move.To.Volume == ""
}

// afterImports returns a service as if its files were in the volumes already that are to get them. The moves from there
// to next are those that no copy makes up for.
func (p *Plan) afterImports(old, next *api.Service) *api.Service {
	imported := *old
	for _, v := range volume.Imports(p.after) {
		if v.IsMountedBy(&next.Spec.Task) && volume.UsesSource(v, old) {
			imported.Spec.Task.Mounts = mountsAfter(v, &imported, next)
		}
	}
	return &imported
}

// mountsAfter returns the mounts of old with an import's volume in place of its sources.
func mountsAfter(v *api.VolumeImport, old, next *api.Service) (all []api.Mount) {
	for _, m := range old.Spec.Task.Mounts {
		subpath, isCopied := v.SubpathOf(&m)
		to, _ := placeAt(next, m.Target)
		isReplaced := func(s api.ImportSource) bool { return s.Owner == old.ID && s.Path == m.Target }
		switch {
		case isCopied && to.Volume == v.Volume:
			all = append(all, api.Mount{Type: api.MountVolume, Source: v.Volume, Subpath: subpath, Target: m.Target, ReadOnly: m.ReadOnly})
		case m.Source == v.Volume: // it has no files, as beside a misplaced database
		case !slices.ContainsFunc(v.Sources, isReplaced):
			all = append(all, m)
		}
	}
	for _, s := range v.Sources {
		if s.Owner == old.ID {
			all = append(all, api.Mount{Type: api.MountVolume, Source: v.Volume, Subpath: s.Subpath, Target: s.Path})
		}
	}
	return all
}

// isImported reports whether the plan copies a service's anonymous volume into a named one.
func (p *Plan) isImported(service api.ServiceID, target string) bool {
	isSource := func(s api.ImportSource) bool { return s.Owner == service && s.Path == target }
	return slices.ContainsFunc(volume.Imports(p.after), func(v *api.VolumeImport) bool { return slices.ContainsFunc(v.Sources, isSource) })
}
