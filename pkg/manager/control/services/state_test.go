package services

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/control/internal/fixture"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/webui"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

func describe(changes []api.Change) (out []string) {
	for _, c := range changes {
		verb := "put"
		if c.Delete {
			verb = "delete"
		}
		out = append(out, fmt.Sprintf("%s %s %s", verb, c.Ref().Kind, c.Ref().ID))
	}
	return out
}

// planDeploy returns the changes of a deploy, and the answer about each service.
func planDeploy(snap *api.Snapshot, req *api.DeployRequest, newID func() string, now time.Time) ([]api.Change, []api.ServiceChange, error) {
	plan, err := change.Make(change.Input{Snapshot: snap, Now: now, NewID: newID, Checks: features().Checks(), Steps: features().Steps()}, change.Deploy{DeployRequest: req})
	if err != nil {
		return nil, nil, err
	}
	return plan.Changes, serviceChanges(plan, new(plan.Outline())), nil
}

// features returns the features of a manager. Their parts for nodes do not run.
func features() feature.List {
	return feature.List{volumes.New(volumes.Config{}), frontdoor.New(frontdoor.Config{}), webui.New(webui.Config{})}
}

var spec, state, ids, t0 = fixture.Spec, fixture.State, fixture.IDs, fixture.T0
