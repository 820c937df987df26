package change

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// This file applies what the nodes have said about the paths of the plan's services. Package home has the rules.

// noteSharedPaths stores which paths are on a network file system.
func (p *Plan) noteSharedPaths() {
	state := database.Read(p.in.Snapshot, p.survey.Paths)
	for _, svc := range p.services() {
		paths := home.MayBeShared(&svc.Spec)
		if svc.Previous != nil {
			earlier := slices.DeleteFunc(home.MayBeShared(svc.Previous), func(path string) bool { return slices.Contains(paths, path) })
			paths = append(paths, earlier...)
		}
		paths = slices.DeleteFunc(paths, func(path string) bool { return !state.SharesPath(path) })
		if !slices.Equal(paths, svc.SharedPaths) {
			next := *svc
			next.SharedPaths = append([]string(nil), paths...) // nil if empty, as the log returns it
			p.Add(api.Change{Service: &next})
		}
	}
}

// planDirectories records which nodes have the paths, and which directories orch creates. It refuses a missing path.
func (p *Plan) planDirectories() error {
	if len(p.survey.Directories.Asked) == 0 {
		return nil
	}
	d := home.Deploy{Before: p.in.Snapshot, After: p.after, Services: p.services(), Answers: p.survey.Directories, OnlyNew: true}
	if deploy, isDeploy := p.deploy(); isDeploy {
		d.MayCreate, d.OnlyNew = deploy.CreatePaths, false
	}
	if run, isRun := p.edits[0].(Run); isRun && run.Run.File != nil {
		d.MayCreate = run.Run.File.CreatePaths
	}
	changes, warnings, err := d.Plan()
	if err != nil {
		return err
	}
	p.Add(changes...)
	for _, warning := range warnings {
		p.Warn("%s", warning)
	}
	return nil
}

// directories lists the directories that decide where new tasks start.
func (f *forecast) directories() (uses []api.VolumeUse) {
	var before, after *home.State
	for _, e := range f.events {
		svc := f.snap.Services[e.task.ServiceID]
		if e.verb != api.StepStart || svc == nil || !slices.ContainsFunc(e.task.Spec.Mounts, isBind) {
			continue
		}
		if before == nil {
			before, after = home.Read(f.plan.after), home.Read(f.snap)
		}
		add := func(path string, fate api.VolumeTurn) {
			use := api.VolumeUse{Volume: path, Node: f.hostname(e.task.NodeID), Service: e.task.ServiceName, Fate: fate}
			isListed := func(o api.VolumeUse) bool {
				return o.Volume == use.Volume && o.Node == use.Node && o.Service == use.Service
			}
			if !slices.ContainsFunc(uses, isListed) {
				uses = append(uses, use)
			}
		}
		for _, place := range after.Places(svc, e.task.Slot, home.Nowhere) {
			if place.Home != nil && place.Home.IsAnonymous() {
				continue
			}
			fate := api.VolumeReused
			if before.IsMissingOn(place.Path, e.task.NodeID) {
				fate = api.VolumeEmpty
			}
			add(e.task.Fill(place.Path, nil), fate)
		}
	}
	return uses
}

func isBind(m api.Mount) bool { return m.Type == api.MountBind }
