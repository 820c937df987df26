package feature

import (
	"cmp"
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

// askFirewalls asks the nodes whether their firewalls close the new ports of services. It makes no call if there is no
// such port.
func askFirewalls(ctx context.Context, m *Manager, specs ...api.ServiceSpec) change.Firewalls {
	snap, req := m.Replica.Snapshot(), &api.BypassRequest{}
	meant := make(map[api.OpenPort]api.Port)
	for i := range specs {
		for _, port := range change.NewPorts(snap, &specs[i]) {
			asked := api.OpenPort{Service: specs[i].Name, Port: port}
			asked.Port.Published = cmp.Or(port.Published, ipam.FirstAutoPort) // stands for the number that is still to be chosen
			meant[asked] = port
			req.Ports = append(req.Ports, asked)
		}
	}
	if len(req.Ports) == 0 {
		return nil
	}
	found := change.Firewalls{}
	for _, a := range AskNodes(ctx, m, api.CallBypassed, find.ReadyNodes(snap, find.AnyNode), req, CheckTimeout).Nodes {
		if a.Answer == nil {
			continue
		}
		for _, closed := range a.Answer.Ports {
			port := meant[closed.OpenPort]
			if found[port] == nil {
				found[port] = make(map[api.NodeID]api.BypassedPort)
			}
			found[port][a.Node] = closed
		}
	}
	return found
}
