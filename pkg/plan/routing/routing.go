// Package routing computes the plan of one node's front door from the state of the cluster: the routes, and the
// tasks that get their requests. It is a planner, without a clock, randomness or I/O.
package routing

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// Planner plans the front door of one node. A cluster may have thousands of routes, and most changes concern one
// task. So a plan shares its unchanged parts with the previous plan, and only services that may have changed
// are planned again.
type Planner struct {
	last     *api.DoorPlan
	view     *api.Snapshot // of the last plan
	suspects map[api.NodeID]bool
	tasks    network.TaskIndex
	blocks   network.Blocklist
	lists    network.ListReader
	listed   []api.ListName // in the routes of the last plan
	services []*routed      // sorted by name
}

// routed is a service with routes.
type routed struct {
	*api.Service
	routes []api.DoorRoute
	tasks  api.DoorService
}

// Plan computes the desired state of a node's front door. It takes what is equal from the previous plan, so a
// comparison of two plans can begin with the addresses of their lists.
func (p *Planner) Plan(view *api.Snapshot, node api.NodeID, suspects map[api.NodeID]bool) *api.DoorPlan {
	plan := &api.DoorPlan{Version: view.Version(), Drained: drainedNodes(view)}
	if view.Cluster != nil && view.Cluster.HTTP != nil {
		plan.Thumbprint = view.Cluster.HTTP.Thumbprint
		p.planProxies(plan, view, view.Cluster.HTTP)
	}
	changed := p.changes(view, suspects)
	if changed.specs {
		plan.Routes = p.planRoutes(view)
		p.listed = listsOf(plan.Routes)
	} else {
		plan.Routes = p.last.Routes
	}
	plan.Lists = p.planLists(view, slices.Concat(p.listed, plan.TrustedLists))
	plan.Services = p.planServices(view, node, suspects, changed)
	p.last, p.view, p.suspects = plan, view, suspects
	return plan
}

// changes says what may have changed since the last plan.
type changes struct {
	all      bool
	specs    bool // of any service
	services map[api.ServiceID]bool
}

func (c *changes) has(id api.ServiceID) bool { return c.all || c.services[id] }

func (p *Planner) changes(view *api.Snapshot, suspects map[api.NodeID]bool) changes {
	all := changes{all: true, specs: true}
	if p.view == nil || !maps.Equal(suspects, p.suspects) {
		return all
	}
	refs, known := view.Since(p.view)
	if !known {
		return all
	}
	changed := changes{services: make(map[api.ServiceID]bool)}
	for _, ref := range refs {
		switch ref.Kind {
		case api.KindNode:
			return all
		case api.KindService:
			changed.specs = true
			changed.services[api.ServiceID(ref.ID)] = true
		case api.KindTask:
			for _, v := range []*api.Snapshot{p.view, view} {
				if t := v.Tasks[api.TaskID(ref.ID)]; t != nil {
					changed.services[t.ServiceID] = true
				}
			}
		}
	}
	return changed
}

// planRoutes returns the routes of all services, sorted by host, then the longest path first. The result
// is the previous one if no route has changed.
func (p *Planner) planRoutes(view *api.Snapshot) []api.DoorRoute {
	before := make(map[api.ServiceID]*routed, len(p.services))
	for _, s := range p.services {
		before[s.ID] = s
	}
	same := p.last != nil
	servers := authServers(view)
	p.services = nil
	for _, svc := range view.Services {
		if len(svc.Spec.HTTP) == 0 {
			continue
		}
		s := before[svc.ID]
		if s == nil {
			s = &routed{}
		}
		delete(before, svc.ID)
		p.services = append(p.services, s)
		asks := asksService(&svc.Spec)
		if s.Service == svc && !asks {
			continue
		}
		s.Service = svc
		fresh := make([]api.DoorRoute, len(svc.Spec.HTTP))
		for i, r := range svc.Spec.HTTP {
			if asks {
				r.ForwardAuth = servers().Resolve(svc, r.ForwardAuth)
			}
			fresh[i] = api.DoorRoute{
				HTTPRoute: r, Service: svc.Spec.Name, AuthAddr: authAddr(view, r.ForwardAuth),
				Connections: svc.Spec.Connections, Exempt: svc.Spec.Exempt,
			}
		}
		if !reflect.DeepEqual(s.routes, fresh) {
			s.routes, same = fresh, false
		}
	}
	slices.SortFunc(p.services, func(a, b *routed) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	if same && len(before) == 0 {
		return p.last.Routes
	}
	all := make([]api.DoorRoute, 0, len(p.services))
	for _, s := range p.services {
		all = append(all, s.routes...)
	}
	api.SortRoutes(all)
	return all
}

// planServices returns the tasks of all services with routes. The result is the previous one if nothing has
// changed.
func (p *Planner) planServices(view *api.Snapshot, node api.NodeID, suspects map[api.NodeID]bool, changed changes) []api.DoorService {
	p.tasks.Update(view)
	same := !changed.specs
	for _, s := range p.services {
		if !changed.has(s.ID) {
			continue
		}
		tasks := p.tasks.OfService(s.ID)
		fresh := api.DoorService{
			Name: s.Spec.Name, Backends: backends(view, s.Service, tasks, node, suspects),
			Updating:     network.ClientWait(view, s.Service, tasks, network.ByRoute) > 0,
			KeepOutliers: s.Spec.Balance.KeepOutliers, SlowStart: s.Spec.Balance.SlowStart, ClientWait: s.Spec.Balance.ClientWait,
		}
		if !reflect.DeepEqual(s.tasks, fresh) {
			s.tasks, same = fresh, false
		}
	}
	if same {
		return p.last.Services
	}
	all := make([]api.DoorService, 0, len(p.services))
	for _, s := range p.services {
		all = append(all, s.tasks)
	}
	return all
}

// backends returns the tasks that serve requests, sorted by address. Unlike the data plane, the front
// door sends nothing to a draining task, even if it is the last one: requests can wait for the next.
func backends(view *api.Snapshot, svc *api.Service, tasks []*api.Task, node api.NodeID, suspects map[api.NodeID]bool) []api.DoorBackend {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return !network.MayServe(view, t) })
	anyReady := slices.ContainsFunc(tasks, (*api.Task).IsReady)
	suspect := network.Suspected(tasks, node, suspects)
	var list []api.DoorBackend
	for _, t := range tasks {
		b := api.DoorBackend{
			Task: t.ID, Addr: t.Endpoint.Addr, Here: t.NodeID == node, Ports: svc.RoutePorts(t),
			Draining: t.Endpoint.State == api.EndpointDraining || suspect[t.ID],
			Node:     t.NodeID, Weight: view.Nodes[t.NodeID].Weight(), OnTrial: svc.IsOnTrial(t),
		}
		if t.Absent() {
			b.Draining = anyReady
		}
		if network.IsSilent(view, t) {
			b.Draining = true
		}
		if svc.IsCanary(t) {
			b.Percent = svc.Spec.Canary.Percent
		}
		if !b.Addr.IsValid() { // in the node's network
			b.Addr = view.Nodes[t.NodeID].Addr
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(a, b api.DoorBackend) int { return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Task, b.Task)) })
	return list
}

// Doors returns the front doors of a node, by ID: those that serve, and those that start.
func (p *Planner) Doors(view *api.Snapshot, node api.NodeID) (serving, starting []api.TaskID) {
	p.tasks.Update(view)
	for _, t := range p.tasks.OnNode(node) {
		if !t.Spec.Door || t.HasEnded() || t.Desired == api.DesiredRemove {
			continue
		}
		if t.IsReady() || t.Endpoint.State == api.EndpointDraining {
			serving = append(serving, t.ID)
		} else {
			starting = append(starting, t.ID)
		}
	}
	slices.Sort(serving)
	slices.Sort(starting)
	return serving, starting
}

// drainedNodes returns api.DoorPlan.Drained.
func drainedNodes(view *api.Snapshot) []netip.Addr {
	var drained []netip.Addr
	for _, n := range view.Nodes {
		if n.Availability == api.AvailabilityDrain && network.HasAddr(n) {
			drained = append(drained, n.Addr)
		}
	}
	slices.SortFunc(drained, netip.Addr.Compare)
	return drained
}
