package change

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// checkDatabases refuses a plan after which more database servers must share a directory than before. It warns
// about the plan's services whose servers share one already. If only the nodes change, the scheduler keeps the
// servers apart.
func (p *Plan) checkDatabases() error {
	services := p.services()
	if !slices.ContainsFunc(services, func(svc *api.Service) bool { return len(svc.Spec.Task.Mounts) > 0 }) {
		return nil
	}
	before, after := database.Read(p.in.Snapshot, p.survey.Paths), database.Read(p.after, p.survey.Paths)
	for _, c := range after.NewConflicts(before) {
		if err := p.refuseConflict(c); err != nil {
			return err
		}
	}
	isServer := func(svc *api.Service) bool { return database.IsServer(&svc.Spec) }
	if !slices.ContainsFunc(services, isServer) {
		return nil
	}
	for _, share := range after.Sharing() {
		concerns := func(svc *api.Service) bool {
			return svc.ID == share.First.ServiceID || svc.ID == share.Second.ServiceID
		}
		if slices.ContainsFunc(services, concerns) {
			problem := after.ProblemOf(share)
			p.Warn("%s: %s", problem.Why, problem.Do)
		}
	}
	return nil
}

// refuseConflict returns the refusal of a new conflict; nil if one of its services may be no server.
func (p *Plan) refuseConflict(c database.Conflict) error {
	var advice string
	switch {
	case c.Other == nil && c.Scope == database.Mirrored:
		advice = "Keep one replica: the mirror fails over without a second one"
	case c.Other == nil:
		advice = "Use fewer replicas, or give each one its own directory with {{.Task.Slot}}"
	case p.IsOrphan(c.Service) || p.IsOrphan(c.Other):
		advice = "Remove the old service with --prune"
	case c.Certain:
		advice = "If one replaces the other, remove the old one first. Otherwise give each its own directory"
	default:
		return nil
	}
	return api.Errorf(api.CodeConflict, "%v: two servers on one directory destroy the data. %s. If they may share it, %s", c, advice, c.Directory.HowToAllow())
}

// warnMirrorReplicas warns when the replicas of a program other than a known database begin to share a mirror.
func (p *Plan) warnMirrorReplicas() {
	for _, svc := range p.services() {
		known := sharedMirrors(p.in.Snapshot, p.in.Snapshot.Services[svc.ID])
		for _, name := range sharedMirrors(p.after, svc) {
			if !slices.Contains(known, name) {
				p.Warn("all replicas of %s run on one node, and write to the same files in the mirrored volume %s. That destroys a database: keep one replica then. "+
					"If they may share the files, as for uploads, give the volume x-orch: {writers: many}", svc.Spec.Name, name)
			}
		}
	}
}

// sharedMirrors returns the mirrors that several replicas of a service write to unasked. svc may be nil.
func sharedMirrors(snap *api.Snapshot, svc *api.Service) (names []string) {
	if svc == nil || svc.Spec.Mode != api.ModeReplicated || svc.Spec.Replicas < 2 || database.IsServer(&svc.Spec) {
		return nil
	}
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		isMirror := m.NamedVolume() && api.Mirrors.Encoded(snap)[m.Source] != nil
		if isMirror && !m.ReadOnly && !database.AllowsMany(&svc.Spec, m) {
			names = append(names, m.Source)
		}
	}
	return names
}
