package routing

import (
	"net/netip"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// Callers returns the addresses of the front doors whose connections to a stopping task are all in use. A front door
// closes its unused connections to a draining task, so each remaining one is a WebSocket or an open request.
//
// The result is empty for a server of forward_auth: front doors keep unused connections to it.
func Callers(view *api.Snapshot, t *api.Task) []netip.Addr {
	if authenticates(view, view.Services[t.ServiceID]) {
		return nil
	}
	var addrs []netip.Addr
	for _, door := range view.Tasks {
		isDoor := door.ServiceName == api.DoorServiceName // the service may have gone with the last route
		if isDoor && door.Endpoint.Addr.IsValid() && forwards(view, door) {
			addrs = append(addrs, door.Endpoint.Addr)
		}
	}
	return addrs
}

// forwards reports whether a front door still has its connections. It keeps them while it stops, and while only
// its daemon is away.
func forwards(view *api.Snapshot, door *api.Task) bool {
	if door.Status.State == api.TaskOrphaned {
		node := view.Nodes[door.NodeID]
		return node != nil && (node.KernelAnswers() || door.Absent() && node.State == api.NodeReady)
	}
	return door.IsLive()
}

// authenticates reports whether the forward_auth of any route names a service, which is nil after its removal.
func authenticates(view *api.Snapshot, server *api.Service) bool {
	if server == nil {
		return false
	}
	servers := authServers(view)
	for _, svc := range view.Services {
		for _, r := range svc.Spec.HTTP {
			if r.ForwardAuth == nil {
				continue
			}
			if host := network.AuthHost(servers().Resolve(svc, r.ForwardAuth)); strings.EqualFold(host, server.Spec.Name) {
				return true
			}
		}
	}
	return false
}
