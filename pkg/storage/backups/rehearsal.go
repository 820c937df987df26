package backups

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// mayWriteStores refuses in a rehearsal, whose stores belong to the real cluster.
func mayWriteStores(snap *api.Snapshot) error { return snap.RefuseInRehearsal("writes to no store") }

// rehearsalNote replaces the feature's problems in a rehearsal, where every backup is overdue.
var rehearsalNote = api.Problem{
	Kind: api.KindCluster, Name: api.RehearsalName, Code: api.ProblemRehearsal,
	Why: "this cluster makes no backups, runs no jobs or address hooks, sends no notifications, orders no certificates, and has no floating addresses",
	Do:  "end the rehearsal with `orch leave --force` on each node. For a real recovery, then restore without --rehearse",
}

// noteOnRehearsal returns rehearsalNote, and says whether the tasks are isolated.
func noteOnRehearsal(snap *api.Snapshot) api.Problem {
	note := rehearsalNote
	if snap.IsIsolated() {
		note.Why += ". Its tasks cannot call the outside"
	}
	for _, withheld := range WithheldServices(snap) {
		note.Why += "; " + withheld
	}
	return note
}

// WithheldServices has a sentence for each service that an isolated rehearsal does not run.
func WithheldServices(snap *api.Snapshot) (sentences []string) {
	for _, svc := range find.Services(snap, "") {
		if why := whyWithheld(snap, svc); why != "" {
			sentences = append(sentences, why)
		}
	}
	return sentences
}

// whyWithheld returns "" unless a service would break the isolation.
func whyWithheld(snap *api.Snapshot, svc *api.Service) string {
	way := snap.BreaksIsolation(&svc.Spec.Task)
	if way == "" {
		return ""
	}
	return fmt.Sprintf("%s does not run in this isolated rehearsal, because it could call the outside with %s", svc.Spec.Name, way)
}

// checkIsolation refuses a change that would wait in vain for a task that breaks the isolation.
func checkIsolation(p *change.Plan) error {
	for _, o := range p.Outcomes {
		if o.Action == api.ActionUnchanged || o.Action == api.ActionRemoved {
			continue
		}
		if why := whyWithheld(p.After(), o.Service); why != "" {
			return api.Errorf(api.CodeConflict, "%s: remove that setting, or the service", why)
		}
	}
	return nil
}

// explainIsolation tells `orch why` of a service that would break the isolation.
func explainIsolation(snap *api.Snapshot, why *api.Why) {
	svc := snap.Services[api.ServiceID(why.ID)]
	if svc == nil {
		return
	}
	if reason := whyWithheld(snap, svc); reason != "" {
		why.Reasons = append(why.Reasons, reason)
	}
}
