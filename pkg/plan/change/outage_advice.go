package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// warnMoves warns about the services that have no serving task while a change of nodes moves them. It advises only
// remedies that are safe for the service's data, and that avoid the outage in a rehearsal.
func (f *forecast) warnMoves(outages []api.Outage) (warnings []string) {
	nodeChanges := slices.DeleteFunc(slices.Clone(f.plan.Changes), func(c api.Change) bool { return c.Node == nil })
	if len(nodeChanges) == 0 {
		return nil
	}
	var moved, mayOverlap []*api.Service
	for _, o := range outages {
		svc := f.before.ServiceByName(o.Service)
		if o.Lasting || svc == nil {
			continue
		}
		moved = append(moved, svc)
		if MayRunTwice(svc) {
			mayOverlap = append(mayOverlap, svc)
		}
	}
	byReplica := f.servesThrough(f.secondReplicas(mayOverlap), nodeChanges)
	byOrder := f.servesThrough(startFirst(mayOverlap), nodeChanges)
	for _, svc := range moved {
		warning := fmt.Sprintf("service %s has no serving task while it moves", svc.Spec.Name)
		switch {
		case byReplica[svc.ID] && byOrder[svc.ID]:
			warning += ". A second replica or order: start-first avoids that"
		case byReplica[svc.ID]:
			warning += ". A second replica avoids that"
		case byOrder[svc.ID]:
			warning += ". The setting order: start-first avoids that"
		}
		warnings = append(warnings, warning)
	}
	return warnings
}

// MayRunTwice reports whether two tasks of a service may run at a time, as far as orch knows. Any program that writes
// to a volume or a path may be a database, unless its user allows several writers.
func MayRunTwice(svc *api.Service) bool {
	spec := &svc.Spec
	if spec.Task.Singleton || svc.Editable() != nil {
		return false
	}
	paths := WritablePaths(spec)
	writesAlone := func(m api.Mount) bool {
		writes := m.NamedVolume() && !m.ReadOnly || slices.Contains(paths, m.Source)
		return writes && !database.AllowsMany(spec, &m)
	}
	return !database.IsServer(spec) && !slices.ContainsFunc(spec.Task.Mounts, writesAlone)
}

// secondReplicas returns the changes that give services a second replica, where that is accepted. It leaves out a
// service with anonymous volumes, whose second replica would answer from other data.
func (f *forecast) secondReplicas(services []*api.Service) []api.Change {
	hasOwnData := func(t *api.Task) bool { return t.Status.AnonymousVolumes != "" }
	replicas := map[string]int{}
	for _, svc := range services {
		single := svc.Spec.Mode == api.ModeReplicated && svc.Spec.Replicas == 1
		isSidecar := svc.Spec.Task.NetworkMode.Owner() != ""
		if single && !isSidecar && !slices.ContainsFunc(find.Tasks(f.before, svc.ID), hasOwnData) {
			replicas[svc.Spec.Name] = 2
		}
	}
	if len(replicas) == 0 {
		return nil
	}
	scaled, refusal := Make(f.plan.in, Scale{&api.ScaleRequest{Replicas: replicas}})
	if refusal != nil {
		return nil
	}
	return scaled.Changes
}

// startFirst returns the changes that give services the order start-first.
func startFirst(services []*api.Service) (changes []api.Change) {
	for _, svc := range services {
		if svc.Spec.Update.Order != api.StartFirst {
			next := *svc
			next.Spec.Update.Order = api.StartFirst
			changes = append(changes, api.Change{Service: &next})
		}
	}
	return changes
}

// servesThrough rehearses a remedy, and then the changes of the nodes. It returns the remedy's services that always
// have a serving task.
func (f *forecast) servesThrough(remedy, nodeChanges []api.Change) map[api.ServiceID]bool {
	if len(remedy) == 0 || f.partial {
		return nil
	}
	r := rehearse(f.plan.in, remedy)
	if !r.partial {
		r.snap = store.After(r.snap, nodeChanges)
		r.run()
	}
	serves := map[api.ServiceID]bool{}
	for _, c := range remedy {
		if svc := c.Service; svc != nil && svc.Spec.Task.NetworkMode.Owner() == "" { // a sidecar only follows its owner
			serves[svc.ID] = !r.partial && !r.gaps[svc.ID] && r.serving[svc.ID]
		}
	}
	return serves
}
