package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// findEmptyPlaces finds the services that go on, and get an empty place where they had files.
func (p *Plan) findEmptyPlaces() {
	var dropped []*api.Service
	if deploy, isDeploy := p.deploy(); isDeploy {
		dropped = orphans(p.in.Snapshot, deploy.DeployRequest)
	}
	for _, next := range p.ChangedIn(taskSpec, placement) {
		old := p.in.Snapshot.Services[next.ID]
		if old == nil {
			old = p.renamedService(next, dropped)
		}
		if old == nil {
			continue
		}
		for _, move := range Moves(p.in.Snapshot, p.afterImports(old, next), next) {
			if p.leavesFiles(move) && !p.undoesImport(next, move) {
				p.judgeNewPlace(old, next, move)
			}
		}
	}
}

// findRemovedDatabases finds the removed databases whose files are in an anonymous volume, beside their named one.
// Their users expect the data to stay. A successor under another name has its own lapse.
func (p *Plan) findRemovedDatabases() {
	for _, o := range p.Outcomes {
		svc := o.Service
		if o.Action != api.ActionRemoved || !database.RecognizeService(&svc.Spec).Starts() {
			continue
		}
		files := home.AnonymousOf(p.in.Snapshot, svc)
		isRenamed := slices.ContainsFunc(p.services(), func(next *api.Service) bool { return succeeds(svc, next) })
		if files == nil || isRenamed || !database.HasMountForFiles(&svc.Spec.Task) {
			continue
		}
		cause := fmt.Sprintf("its files are not in its named volume, but in the anonymous one at %s on %s", files.Path, files.Hostname)
		p.Lapse(Lapse{
			Loss: LossDatabase, Kind: api.KindService, Name: svc.Spec.Name, Stack: svc.Stack, State: "removed with its database", Cause: cause,
			Why: fmt.Sprintf("the database of %s is deleted three days after the service: %s", svc.Spec.Name, cause),
			Do:  "Its volume is mounted at the wrong path. Correct that, and deploy first, which copies the files: see " + manual.MisplacedFiles.String(),
		})
	}
}

// leavesFiles reports whether the old place of a move has files. If no node can tell, a database's directory and a
// volume count as filled. A path of the node does not: it may as well be a socket or a file of settings.
func (p *Plan) leavesFiles(move Move) bool {
	if move.From == (database.Place{}) { // a database outside any named volume
		return true
	}
	if volume.ImportOf(p.in.Snapshot, move.From.Volume) != nil { // it has yet to get its files
		return true
	}
	if has, known := p.survey.Left[move.From]; known {
		return has
	}
	return move.IsDatabase || move.From.Volume != ""
}

// judgeNewPlace records the lapse of a move, unless the new place has files, or only a silent node could tell.
func (p *Plan) judgeNewPlace(old, next *api.Service, move Move) {
	cause := move.String()
	what := "service " + next.Spec.Name + " gets " + cause
	subject := "The service"
	if move.IsDatabase {
		subject = "The database"
	}
	lapse := Lapse{Loss: LossEmpty, Kind: api.KindService, Name: next.Spec.Name, Stack: next.Stack, Cause: "it has " + cause, Do: wayBack(move)}
	hasFiles, known := p.survey.Contents.HasFiles(p.in.Snapshot, move.To)
	mayFindAnonymous := move.IsDatabase && move.To == database.Place{} && p.returns(old, next)
	switch {
	case mayFindAnonymous:
		lapse.State, lapse.Why = "may start empty", what+". The database starts empty, unless its node still has an anonymous volume with its earlier files"
		lapse.Do = fmt.Sprintf("If it has lost those files by the last change, go on. Its present files stay in %s", move.From)
		p.Lapse(lapse)
	case move.NewTarget != "" && p.returns(old, next): // the user corrects the path
	case known && !hasFiles:
		lapse.State, lapse.Why = "starts empty", what+". "+subject+" starts empty there"
		p.Lapse(lapse)
	case p.returns(old, next):
	case !known && (move.Anonymous != nil || !move.To.CanBeSeen()): // a misplaced database has left its volume empty
		lapse.State, lapse.Why = "may start empty", what+". "+subject+" starts empty, unless its files are there"
		p.Lapse(lapse)
	case hasFiles && move.IsDatabase:
		p.Warn("%s. That directory has files, and the old ones stay", what)
	case move.IsDatabase:
		p.Warn("%s. The nodes that could tell whether it has files do not respond", what)
	}
}

// renamedService returns the service that a new one replaces under another name; nil if there is none. dropped are
// the services that the deploy no longer defines.
func (p *Plan) renamedService(next *api.Service, dropped []*api.Service) *api.Service {
	var replaced *api.Service
	for _, old := range dropped {
		if !succeeds(old, next) {
			continue
		}
		if len(Moves(p.in.Snapshot, old, next)) == 0 {
			return nil // it keeps the files under its new name
		}
		if !p.hasHeir(old) {
			replaced = old
		}
	}
	return replaced
}

// succeeds reports whether next does the work of old. One image often serves several purposes, so a program other
// than a database must also have a volume at the same path.
func succeeds(old, next *api.Service) bool {
	if database.IsServer(&next.Spec) {
		return database.Succeeds(&old.Spec, &next.Spec)
	}
	sameTarget := func(a, b api.Mount) bool { return a.NamedVolume() && a.Target == b.Target }
	return ImageName(old.Spec.Task.Image) == ImageName(next.Spec.Task.Image) && overlap(old.Spec.Task.Mounts, next.Spec.Task.Mounts, sameTarget)
}

// hasHeir reports whether another service of the stack takes over the files of a service.
func (p *Plan) hasHeir(old *api.Service) bool {
	return slices.ContainsFunc(find.Services(p.after, old.Stack), func(svc *api.Service) bool {
		isAlike := database.IsServer(&svc.Spec) || succeeds(old, svc)
		return svc.ID != old.ID && isAlike && len(Moves(p.in.Snapshot, old, svc)) == 0
	})
}

// rollsBack reports whether a service gets its spec from a rollback.
func (p *Plan) rollsBack(next *api.Service) bool {
	deploy, _ := p.deploy()
	return deploy.RollbackTo != 0 || next.Update.IsRollback()
}

// returns reports whether a service goes back to a place that it had.
func (p *Plan) returns(old, next *api.Service) bool {
	if p.rollsBack(next) {
		return true
	}
	if old.Previous == nil {
		return false
	}
	previous := *old
	previous.Spec = *old.Previous
	if !database.IsServer(old.Previous) {
		return len(old.Previous.Task.Mounts) > 0 && !mounts(old.Previous, &next.Spec)
	}
	_, differs := database.RelocatedBySpec(&previous, next)
	return !differs
}

// wayBack says how a service keeps its files.
func wayBack(move Move) string {
	const toMove = "To move them, save them with `orch cp` or as a dump, confirm the change, and bring them back"
	switch {
	case move.Anonymous != nil:
		return fmt.Sprintf("Its files are in the anonymous volume at %s on %s. A deploy copies them if it only mounts an empty named volume at that path: see %s", move.Anonymous.Path, move.Anonymous.Hostname, manual.MisplacedFiles)
	case move.From == database.Place{}:
		return "If an anonymous volume has its files, a deploy copies them if it only mounts an empty named volume in its place: see " + manual.MisplacedFiles.String()
	case move.NewTarget != "":
		return fmt.Sprintf("Is the path misspelled? Unless the program now expects its files at %s, mount them at %s again", move.NewTarget, move.Target)
	case move.From == move.To:
		return "Keep the service on the node with its files, or copy them first"
	case move.From.Volume == "":
		return fmt.Sprintf("Is a compose file missing, or do you deploy from another directory? The files stay in %s: mount that again. "+toMove, move.From)
	}
	return fmt.Sprintf("Is a compose file missing, or is the volume renamed or misspelled? The files stay in %s: mount that again. "+toMove, move.From)
}
