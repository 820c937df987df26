package scheduler

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// homes reads the records of directories and anonymous databases at their first use.
func (p *planner) homes() *home.State {
	if p.homeState == nil {
		p.homeState = home.Read(p.snap)
	}
	return p.homeState
}

// sitesOfPaths returns the limits that a task's directories and anonymous databases put on it, and those of its sidecars.
func (p *planner) sitesOfPaths(t *api.Task) (sites []*site) {
	svc := p.snap.Services[t.ServiceID]
	if svc == nil || svc.Spec.Mode.Global() {
		return nil
	}
	for _, member := range append([]*api.Service{asOf(svc, t)}, p.sidecars[svc.Spec.Name]...) {
		for _, place := range p.homes().Places(member, t.Slot, p.nodesUsing) {
			h := &site{volume: place.Path, place: &place}
			for _, id := range place.Nodes {
				if i, exists := p.position[id]; exists {
					h.nodes = append(h.nodes, i)
				} else if place.Home != nil {
					h.removed = place.Home.Hostname
				}
			}
			sites = append(sites, h)
		}
	}
	return sites
}

// asOf returns a service with the mounts of its task, which is older while an update is on hold.
func asOf(svc *api.Service, t *api.Task) *api.Service {
	if t.SpecVersion == 0 || t.SpecVersion >= svc.SpecVersion {
		return svc
	}
	return withSpec(svc, t)
}

func withSpec(svc *api.Service, t *api.Task) *api.Service {
	next := *svc
	next.Spec.Task = t.Spec
	return &next
}

// nodesUsing implements home.Placed. It includes the placements of this plan.
func (p *planner) nodesUsing(path string) (nodes []api.NodeID) {
	for _, u := range p.volumes[path] {
		if u.task.Slot != 0 && u.task.IsActive() {
			nodes = append(nodes, p.nodes[u.node].ID)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// AwaitedPlace returns the place for which Awaits names a path instead of a volume; nil if it does not.
func AwaitedPlace(snap *api.Snapshot, t *api.Task, now time.Time) *home.Place {
	svc := snap.Services[t.ServiceID]
	if svc == nil || t.NodeID != "" {
		return nil
	}
	if h := newPlanner(newIndex(snap), now).fit(svc).awaitedHome(t); h != nil {
		return h.place
	}
	return nil
}
