package frontdoor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// withNamedProxies returns the settings with the lists and services of `--trusted-proxies`. The settings may be nil.
func withNamedProxies(snap *api.Snapshot, settings *api.HTTPSettings, names []string) (_ *api.HTTPSettings, warnings []string, _ error) {
	if len(names) == 0 {
		return settings, nil, nil
	}
	next := *cmp.Or(settings, &api.HTTPSettings{})
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if list, isList := api.CutList(name); isList {
			if err := list.Validate(); err != nil {
				return nil, nil, err
			}
			next.TrustedLists = append(next.TrustedLists, list)
			continue
		}
		svc := snap.ServiceByName(name)
		if svc == nil {
			return nil, nil, api.Errorf(api.CodeNotFound, "--trusted-proxies: %q is neither an address nor a network, and no service has this name: "+
				"give the full name from `orch service ls`, or write a named list as list:NAME", name)
		}
		if why := cannotBeProxy(svc); why != "" {
			return nil, nil, api.Errorf(api.CodeInvalid, "--trusted-proxies: service %s %s", name, why)
		}
		next.TrustedServices = append(next.TrustedServices, svc.ID)
		warnings = append(warnings, warnDeployers(snap.Cluster, svc)...)
	}
	return &next, warnings, nil
}

// cannotBeProxy says why the front door cannot tell a service's requests from others, and what to do; "" if it can.
func cannotBeProxy(svc *api.Service) string {
	switch mode := svc.Spec.Task.NetworkMode; {
	case svc.IsDoor():
		return "is the front door itself: name the proxy that calls it"
	case mode.Owner() != "":
		return fmt.Sprintf("has the addresses of %[1]s: name %[1]s as the trusted proxy", mode.Owner())
	case mode != "":
		return fmt.Sprintf("has no address of its own with network_mode: %s, and so cannot be a trusted proxy: remove that key", mode)
	}
	return ""
}

// warnDeployers names the deployers who decide what a trusted service runs.
func warnDeployers(cluster *api.Cluster, svc *api.Service) (warnings []string) {
	for _, user := range cluster.Users {
		if user.Scope != nil && slices.Contains(user.Scope.Stacks, svc.Stack) {
			warnings = append(warnings, fmt.Sprintf("the deployer %s may change %s, and so can claim any client's address at all host names: "+
				"keep a trusted proxy in a stack without deployers", user.Name, svc.Spec.Name))
		}
	}
	return warnings
}

// warnTrustEnds says when a plan removes a trusted service, or takes the addresses of its tasks away.
func warnTrustEnds(p *change.Plan) {
	for _, id := range trustedServices(p.Before()) {
		switch old, next := p.Before().Services[id], p.After().Services[id]; {
		case old == nil:
		case next == nil:
			p.Warn("service %s is no trusted proxy any more: a new service with this name needs `orch cluster update --trusted-proxies` again", old.Spec.Name)
		case cannotBeProxy(next) != "" && cannotBeProxy(old) == "":
			p.Warn("the front door stops trusting service %s: it %s", next.Spec.Name, cannotBeProxy(next))
		}
	}
}

// forgetRemovedProxies takes removed services out of the trusted proxies.
func forgetRemovedProxies(snap *api.Snapshot) []api.Change {
	var kept []api.ServiceID
	for _, id := range trustedServices(snap) {
		if snap.Services[id] != nil {
			kept = append(kept, id)
		}
	}
	if len(kept) == len(trustedServices(snap)) {
		return nil
	}
	cluster, settings := *snap.Cluster, *snap.Cluster.HTTP
	settings.TrustedServices = kept
	cluster.HTTP = new(api.HTTPChange).Apply(&settings) // nil if only defaults are left
	return []api.Change{{Cluster: &cluster}}
}

func trustedServices(snap *api.Snapshot) []api.ServiceID {
	if snap.Cluster == nil || snap.Cluster.HTTP == nil {
		return nil
	}
	return snap.Cluster.HTTP.TrustedServices
}
