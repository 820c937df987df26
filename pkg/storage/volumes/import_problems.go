package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// problems returns the problems of the feature.
func problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	for _, v := range volume.Imports(snap) {
		if why, do := whyStuck(snap, v); why != "" {
			found = append(found, api.Problem{Kind: api.KindVolume, Name: v.Volume, Code: api.ProblemTransferStuck, Why: why, Do: do})
		}
	}
	return append(found, databaseProblems(snap, now)...)
}

// whyStuck says why an import does not go on, and what to do. Both are empty if it only takes time.
func whyStuck(snap *api.Snapshot, v *api.VolumeImport) (why, do string) {
	switch {
	case !volume.IsReady(snap, v.Node):
		return fmt.Sprintf("%v waits for that node, which is not available", v),
			fmt.Sprintf("bring the node back, and orch goes on. Or start empty with `orch volume forget %s`. Or %s", shell.Word(v.Volume), v.WayBack())
	case v.Failure != "":
		return fmt.Sprintf("%v has failed: %s", v, v.Failure), "fix that, and orch tries again. Or " + v.WayBack()
	}
	return "", ""
}

// explainImports adds the imports that a service or a task waits for.
func explainImports(snap *api.Snapshot, _ time.Time, why *api.Why) {
	svc := snap.Services[api.ServiceID(why.ID)]
	if t := snap.Tasks[api.TaskID(why.ID)]; t != nil {
		svc = snap.Services[t.ServiceID]
	}
	for _, v := range volume.Imports(snap) {
		if svc == nil || (!v.IsMountedBy(&svc.Spec.Task) && !slices.Contains(v.Services, svc.ID)) {
			continue
		}
		reason := fmt.Sprintf("%v is under way", v)
		if stuck, do := whyStuck(snap, v); stuck != "" {
			reason = stuck + ". To go on, " + do
		} else if t := volume.InTheWayOf(snap, v); t != nil {
			reason = fmt.Sprintf("%v waits for the end of %s", v, snap.TaskName(t))
		}
		why.Reasons = append(why.Reasons, reason)
	}
}
