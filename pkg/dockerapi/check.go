package dockerapi

import (
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// check judges the services that get orch's socket.
func check(p *change.Plan) error {
	before, after := p.Before(), p.After()
	for _, svc := range p.ChangedIn(func(old, next *api.ServiceSpec) bool { return runDirOf(old) != runDirOf(next) }) {
		if dir := runDirOf(&svc.Spec); dir != "" && svc.Spec.PreStartStep == nil {
			p.Warn("service %s mounts all of %s, where docker.sock stays the engine's socket, which knows neither services nor the addresses of tasks. "+
				"Only a mount of the socket itself can be replaced with orch's", svc.Spec.Name, dir)
		}
	}
	suspects := make(map[api.ServiceID]*api.Service)
	for _, c := range p.Changes {
		if c.Node != nil { // such as a promotion
			suspects = after.Services
			break
		}
		if c.Service != nil {
			suspects[c.Service.ID] = after.Services[c.Service.ID]
		}
	}
	for _, svc := range api.Sorted(suspects) {
		if !isAdmin(after, svc) {
			continue
		}
		switch old := before.Services[svc.ID]; {
		case isAdmin(before, old):
		case old != nil && getsSocket(old) && old != svc:
			p.Lapse(lostConstraint(svc))
		default: // the user has asked for the socket, or promotes a node
			p.Warn("service %s gets orch's Docker socket and may run on a manager, where that makes its task an admin of the cluster, also with a read-only mount. "+
				"If it needs only its node's containers, add the constraint node.role == worker", svc.Spec.Name)
		}
	}
	return nil
}

// isAdmin reports whether a service, which may be nil, can have orch's socket on a manager.
func isAdmin(snap *api.Snapshot, svc *api.Service) bool {
	if svc == nil || !getsSocket(svc) {
		return false
	}
	return slices.ContainsFunc(snap.Managers(), func(n *api.Node) bool { return find.Suits(&svc.Spec.Placement, n) })
}

func getsSocket(svc *api.Service) bool {
	return slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool {
		return (m.IsDockerSocket() && svc.Spec.Task.ClusterSocket) || m.IsClusterSocket()
	})
}

// lossSocket is the kind of lostConstraint. NAME is a service.
const lossSocket change.Loss = "socket"

// lostConstraint returns the lapse of a service with orch's socket whose constraints have kept it away from the managers.
func lostConstraint(svc *api.Service) change.Lapse {
	const cause = "it has orch's Docker socket, and its constraints now allow a manager"
	return change.Lapse{
		Loss: lossSocket, Kind: api.KindService, Name: svc.Spec.Name, Stack: svc.Stack, State: "an admin of the cluster", Cause: cause,
		Why: "service " + svc.Spec.Name + " becomes an admin of the cluster: " + cause,
		Do:  "Is a compose file missing? If the service needs only its node's containers, keep the constraint node.role == worker",
	}
}

// runDirOf returns the directory of the engine's socket if a service mounts it, and does not get orch's socket.
func runDirOf(spec *api.ServiceSpec) string {
	for _, m := range spec.Task.Mounts {
		if dir := path.Clean(m.Source); m.Type == api.MountBind && (dir == "/var/run" || dir == "/run") && !spec.Task.ClusterSocket {
			return dir
		}
	}
	return ""
}
