package routing

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// planProxies adds the trusted proxies, and the blocks for the clients behind them. The blocks stay while a trusted
// service has no task, so that they are not sent again.
func (p *Planner) planProxies(plan *api.DoorPlan, view *api.Snapshot, settings *api.HTTPSettings) {
	plan.TrustedProxies, plan.TrustedLists = slices.Concat(settings.TrustedProxies, network.TrustedTasks(view)), settings.TrustedLists
	if len(settings.TrustedProxies)+len(settings.TrustedLists)+len(settings.TrustedServices) > 0 {
		plan.Blocked = p.blocks.Of(view)
	}
}

// listsOf returns the names of the lists that routes refer to.
func listsOf(routes []api.DoorRoute) (names []api.ListName) {
	for i := range routes {
		r := &routes[i]
		names = append(names, slices.Concat(r.AllowLists, r.Via.Lists(), r.Exempt.Lists())...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// planLists returns api.DoorPlan.Lists.
func (p *Planner) planLists(view *api.Snapshot, names []api.ListName) map[api.ListName][]netip.Prefix {
	if len(names) == 0 {
		return nil
	}
	all, used := p.lists.Of(view), make(map[api.ListName][]netip.Prefix, len(names))
	for _, name := range names {
		if ranges := all.Ranges(name); len(ranges) > 0 {
			used[name] = ranges
		}
	}
	return used
}
