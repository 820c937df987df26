package reboot

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// excusedAgain returns Lacking for a repeated command: the services that are broken now, unless an unfinished turn
// may be the cause.
func (r *Round) excusedAgain(snap *api.Snapshot, now time.Time) (names []string) {
	broken := brokenServices(snap, now)
	for _, svc := range snap.Services {
		name := svc.Spec.Name
		if slices.Contains(broken, name) && (slices.Contains(r.Lacking, name) || !r.mayHaveBroken(snap, svc.ID)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *Round) mayHaveBroken(snap *api.Snapshot, id api.ServiceID) bool {
	return slices.Contains(r.Affected, id) || r.hasSpreadToRebooted(snap, id)
}

// hasSpreadToRebooted reports whether a service that has served elsewhere has a task on the machine that the
// unfinished turn has rebooted. No run may have been alive to see that task fail.
func (r *Round) hasSpreadToRebooted(snap *api.Snapshot, id api.ServiceID) bool {
	tasks := find.Tasks(snap, id)
	isThere := func(t *api.Task) bool { return t.NodeID == r.Turn.Node }
	servedElsewhere := func(t *api.Task) bool { return !isThere(t) && !t.ReadySince.IsZero() }
	return r.Turn.Boot != "" && slices.ContainsFunc(tasks, isThere) && slices.ContainsFunc(tasks, servedElsewhere)
}

// noteDrain adds the services with tasks on a node to Affected, and their dependants.
func (r *Round) noteDrain(snap *api.Snapshot, id api.NodeID) {
	isThere := map[string]bool{}
	for _, t := range snap.Tasks {
		if t.NodeID == id && !t.HasEnded() {
			isThere[t.ServiceName] = true
		}
	}
	dependencies := dependenciesIn(snap)
	r.affect(snap, func(name string) bool {
		return isThere[name] || slices.ContainsFunc(dependencies.of(name), func(needed string) bool { return isThere[needed] })
	})
}

// noteHarm adds the services that have lost tasks during the present turn to Affected.
func (r *Round) noteHarm(snap *api.Snapshot) {
	if r.Turn.Node == "" {
		return
	}
	lacking := lackingServices(snap)
	r.affect(snap, func(name string) bool { return slices.Contains(lacking, name) && !slices.Contains(r.Lacking, name) })
}

func (r *Round) affect(snap *api.Snapshot, selected func(service string) bool) {
	for _, svc := range api.Sorted(snap.Services) {
		if selected(svc.Spec.Name) && !slices.Contains(r.Affected, svc.ID) {
			r.Affected = append(r.Affected, svc.ID)
		}
	}
}
