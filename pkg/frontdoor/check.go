package frontdoor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

// check refuses routes that the cluster cannot serve, and adds the front door's service if it is needed.
func check(p *change.Plan) error {
	for _, edit := range p.Edits() {
		if deploy, ok := edit.(change.Deploy); ok && deploy.TakeRoutes {
			if err := takeRoutes(p, deploy.Stack); err != nil {
				return err
			}
		}
	}
	withNewSecret := func(_, next *api.ServiceSpec) bool {
		return slices.ContainsFunc(next.RouteSecrets(), func(name string) bool {
			return p.After().FileByName(api.ClassSecret, name) != p.Before().FileByName(api.ClassSecret, name)
		})
	}
	rerouted := p.ChangedIn(change.Routes)
	err := cmp.Or(
		checkName(p.ChangedIn(func(old, next *api.ServiceSpec) bool { return old.Task.Door != next.Task.Door })),
		checkNameIsFree(p.Before(), rerouted),
		checkCertificates(p, p.ChangedIn(change.Routes, withNewSecret)),
	)
	if err != nil {
		return err
	}
	if len(rerouted) > 0 { // now, so that a conflict about the front door's ports is found
		p.Add(planService(p.After(), p.NewID, p.Now())...)
	}
	warnTrustEnds(p)
	for _, warning := range new(mismatchFinder).warnings(p.After(), rerouted) {
		p.Warn("%s", warning)
	}
	warnUnreached(p, p.ChangedIn(change.Routes, withNewSecret))
	claiming := p.ChangedIn(change.Ports, change.Routes)
	if len(claiming) == 0 {
		return nil
	}
	return p.CheckClaims(func(snap *api.Snapshot) error { return cmp.Or(checkPorts(snap, claiming), checkRoutes(snap, claiming)) })
}

// checkName refuses services that take the place of the front door.
func checkName(services []*api.Service) error {
	for _, svc := range services {
		if spec := &svc.Spec; strings.EqualFold(spec.Name, api.DoorServiceName) || spec.Task.Door {
			return api.Errorf(api.CodeInvalid, "service %s: the cluster's own front door has this name: choose another one", spec.Name)
		}
	}
	return nil
}

// checkNameIsFree refuses routes while a user's service has the name of the front door.
func checkNameIsFree(snap *api.Snapshot, services []*api.Service) error {
	var routed string
	for _, svc := range services {
		if len(svc.Spec.HTTP) > 0 {
			routed = svc.Spec.Name
		}
	}
	if routed == "" {
		return nil
	}
	if svc := snap.ServiceByName(api.DoorServiceName); svc != nil && !svc.IsDoor() {
		return api.Errorf(api.CodeConflict, "service %s has routes, but the service %s has the name of the front door: remove it, and create it under another name", routed, api.DoorServiceName)
	}
	return nil
}

// checkPorts explains a conflict about ports in which the front door takes part. pkg/plan/change reports the others.
func checkPorts(snap *api.Snapshot, changed []*api.Service) error {
	door := snap.ServiceByName(api.DoorServiceName)
	if !door.IsDoor() {
		return nil
	}
	for _, svc := range slices.Backward(changed) { // of two new services, blame the later one
		switch conflict := ipam.PortConflict(snap, svc); {
		case conflict == nil:
		case svc.IsDoor():
			return api.Errorf(api.CodeConflict, "%v, and the front door needs it for the routes of %s: remove the port, or the routes (x-orch.http)", conflict, routedServices(snap))
		case ipam.PortConflict(snap.With([]api.Change{{Service: door, Delete: true}}), svc) == nil:
			return api.Errorf(api.CodeConflict, "service %s: %v, the front door, which has the routes of %s: publish another port, or give the service a route instead (x-orch.http)",
				svc.Spec.Name, conflict, routedServices(snap))
		}
	}
	return nil
}

// routedServices names the first services with routes.
func routedServices(snap *api.Snapshot) string {
	var routed []string
	for _, s := range find.Services(snap, "") {
		if len(s.Spec.HTTP) > 0 {
			routed = append(routed, s.Spec.Name)
		}
	}
	const most = 3
	if len(routed) > most {
		routed = append(routed[:most], "others")
	}
	return strings.Join(routed, ", ")
}

// preflight refuses routes while a process of a node listens on one of the front door's ports.
func preflight(ctx context.Context, m *feature.Manager, req *api.DeployRequest) (warnings []string, _ error) {
	if !slices.ContainsFunc(req.Services, func(s api.ServiceSpec) bool { return len(s.HTTP) > 0 }) {
		return nil, nil
	}
	taken := m.FindTakenPort(ctx, []api.ServiceSpec{{Name: api.DoorServiceName, Ports: api.DoorPorts}})
	if taken == nil {
		return nil, nil
	}
	return nil, api.Errorf(api.CodeConflict, "port %d/%s is taken on %s: a process there listens on it, and host names (x-orch.http) need the port on all nodes; stop the process, or move it to another port",
		taken.Published, taken.Protocol, strings.Join(taken.Nodes, ", "))
}
