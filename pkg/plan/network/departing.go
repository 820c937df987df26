package network

import (
	"maps"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// withDeparting returns the view with the removed services whose tasks have not ended, so that they
// keep their names and virtual IPs. If a service was deployed again, its names belong to the new one.
// Only the removed services that need the old one still find it, through links.
func withDeparting(view *api.Snapshot) *api.Snapshot {
	departing := view.Departing()
	if len(departing) == 0 {
		return view
	}
	taken := map[string]bool{}
	for _, svc := range view.Services {
		taken[svc.Spec.Name] = true
	}
	replaced := map[string]*api.Departing{} // by name
	for i := range departing {
		if d := &departing[i]; taken[d.Name] {
			replaced[d.Name] = d
		}
	}
	var changes []api.Change
	for _, d := range departing {
		spec := api.ServiceSpec{
			Name: d.Name, Networks: d.Networks, Links: linksOf(&d, replaced), EndpointMode: d.EndpointMode, Balance: d.Balance, Reach: d.Reach,
		}
		if taken[d.Name] {
			spec.Name = privateName(&d)
		} else {
			spec.Alias, spec.NetworkAliases, spec.Task.Hostname = d.Alias, d.NetworkAliases, d.Hostname
		}
		changes = append(changes, api.Change{Service: &api.Service{ID: d.ID, Stack: d.Stack, VIP: d.VIP, Spec: spec}})
	}
	return view.With(changes)
}

// privateName is a name of a departing service that no other service has.
func privateName(d *api.Departing) string { return d.Name + "-" + string(d.ID) }

// linksOf returns the links of a departing service, with the names of its replaced dependencies.
func linksOf(d *api.Departing, replaced map[string]*api.Departing) map[string]string {
	links := map[string]string{}
	for _, name := range d.Needs {
		if old := replaced[name]; old != nil {
			for _, alias := range slices.Concat(append(slices.Collect(maps.Values(old.NetworkAliases)), []string{old.Name, old.Alias})...) {
				links[alias] = privateName(old)
			}
		}
	}
	for alias, name := range d.Links {
		links[alias] = name
		if old := replaced[name]; old != nil {
			links[alias] = privateName(old)
		}
	}
	return links
}
