package addresses

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const absentAdvice = "correct host_ip and deploy again, or give a node the address"

// whyAbsent describes the first host_ip of a service that no machine has; "" if there is none.
func whyAbsent(snap *api.Snapshot, svc *api.Service) string {
	absent := network.AbsentHostIPs(snap, svc.Spec.Ports)
	if len(absent) == 0 {
		return ""
	}
	return fmt.Sprintf("no node has the address %s, so the ports with this host_ip do not answer", absent[0])
}

// warnAbsent warns of a new host_ip that no machine has. That is no error, because a node may get the address later.
func warnAbsent(p *change.Plan) {
	for _, svc := range p.ChangedIn(change.Ports) {
		if why := whyAbsent(p.After(), svc); why != "" {
			p.Warn("service %s: %s: %s", svc.Spec.Name, why, absentAdvice)
		}
	}
}

// absentProblems names the services with a host_ip that no machine has.
func absentProblems(snap *api.Snapshot) (list []api.Problem) {
	for _, svc := range api.Sorted(snap.Services) {
		if why := whyAbsent(snap, svc); why != "" {
			list = append(list, api.Problem{Kind: api.KindService, Name: svc.Spec.Name, Code: api.ProblemHostIPAbsent, Why: why, Do: absentAdvice})
		}
	}
	return list
}
