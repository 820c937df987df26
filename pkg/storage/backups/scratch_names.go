package backups

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// checkScratch refuses a service that mounts a scratch volume. The leader would delete that volume with its data.
func checkScratch(p *change.Plan) error {
	for _, o := range p.Outcomes {
		if o.Action != api.ActionCreated && o.Action != api.ActionUpdated {
			continue
		}
		for _, m := range o.Service.Spec.Task.Mounts {
			if m.NamedVolume() && scratchPattern.MatchString(m.Source) {
				return api.Errorf(api.CodeInvalid, "service %s: orch uses the volume %s for a restore or a move, and deletes it afterwards: choose another name",
					o.Service.Spec.Name, m.Source)
			}
		}
	}
	return nil
}
