package frontdoor

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// warnUnreached warns that new access rules do not reach the nodes that are down. A front door outlives its daemon.
func warnUnreached(p *change.Plan, changed []*api.Service) {
	for _, svc := range changed {
		old := p.Before().Services[svc.ID]
		if old == nil || len(old.Spec.HTTP) == 0 || !svc.Spec.HasGuardedRoute() {
			continue
		}
		for _, n := range api.Sorted(p.Before().Nodes) {
			if n.State == api.NodeDown {
				p.Warn("node %s does not respond: if its front door still runs, it serves %s with the previous access rules until the node returns", n.Hostname, svc.Spec.Name)
			}
		}
	}
}
