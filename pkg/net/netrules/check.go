package netrules

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// MaxRules is the most entries of reach and allow in a cluster.
const MaxRules = 20_000

// check refuses rules that cannot be enforced, and says what new rules mean.
func check(p *change.Plan) error {
	changed := p.ChangedIn(change.Ports, change.Routes, func(old, next *api.ServiceSpec) bool {
		return old.Connections != next.Connections || old.Exempt != next.Exempt || !reflect.DeepEqual(old.Reach, next.Reach) ||
			old.Task.WayOut() != next.Task.WayOut() || old.Task.NetworkMode != next.Task.NetworkMode
	})
	if len(changed) == 0 || !p.Before().HasNetRules() && !p.After().HasNetRules() {
		return nil
	}
	if total := countRules(p.After()); total > MaxRules && total > countRules(p.Before()) {
		return api.Errorf(api.CodeInvalid, "the cluster would have %d entries of reach and allow: at most %d are possible; use ranges, wildcards and named lists", total, MaxRules)
	}
	if err := checkSidecars(p.After()); err != nil {
		return err
	}
	callees := sync.OnceValue(func() network.Callees { return network.ExpectedCallees(p.After()) })
	for _, svc := range changed {
		old := &api.ServiceSpec{}
		if was := p.Before().Services[svc.ID]; was != nil {
			old = &was.Spec
			warnUnreached(p, &svc.Spec)
		}
		if svc.Spec.Connections != (api.Rate{}) && len(svc.Spec.Ports) == 0 && !svc.Spec.HasRates() {
			p.Warn("service %s has neither ports nor host names, so x-orch.limit has no effect", svc.Spec.Name)
		}
		if svc.Spec.Exempt != "" && !svc.Spec.HasLimits() {
			p.Warn("service %s has neither a limit nor a rate, so x-orch.exempt has no effect", svc.Spec.Name)
		}
		if reach := svc.Spec.Reach; reach.Restricts() && !reflect.DeepEqual(old.Reach, reach) && svc.Spec.PreStartStep == nil && svc.Spec.Task.Attended == nil {
			warnReach(p, svc, callees())
		}
	}
	return nil
}

func countRules(snap *api.Snapshot) (total int) {
	for _, svc := range snap.Services {
		total += svc.Spec.Rules()
	}
	return total
}

// checkSidecars refuses a sidecar that could leave the network of an owner with a reach.
func checkSidecars(snap *api.Snapshot) error {
	for _, svc := range api.Sorted(snap.Services) {
		name, way := svc.Spec.Task.NetworkMode.Owner(), svc.Spec.Task.WayOut()
		if name == "" || way == "" {
			continue
		}
		if owner := snap.ServiceByName(name); owner != nil && owner.Spec.Reach.Restricts() {
			return api.Errorf(api.CodeInvalid, "service %s: x-orch.reach cannot be enforced with %s in its sidecar %s: remove one of them", name, way, svc.Spec.Name)
		}
	}
	return nil
}

// warnUnreached names the nodes that keep a service's previous rules.
func warnUnreached(p *change.Plan, next *api.ServiceSpec) {
	for _, n := range find.Nodes(p.Before()) {
		if n.State == api.NodeDown && next.HasNetRules() {
			p.Warn("node %s does not respond: if it still runs, it keeps the previous rules of the network until it returns", n.Hostname)
		}
	}
}

// warnReach names the entries that lead nowhere, and the remembered calls that the list refuses.
func warnReach(p *change.Plan, svc *api.Service, callees network.Callees) {
	spec, found := &svc.Spec, make(map[api.Target][]network.Callee)
	for _, t := range spec.Reach.Targets {
		found[t] = callees.Of(svc.Stack, spec, t)
	}
	warnEntries(p, svc, callees, found)
	if slices.ContainsFunc(spec.Task.Mounts, api.Mount.IsDockerSocket) {
		p.Warn("service %s mounts Docker's socket: it can start containers that its x-orch.reach does not limit", spec.Name)
	}
	calls, _ := learned.Get(p.Before(), spec.Name) // an unreadable record has no calls to warn of
	if calls == nil {
		return
	}
	var refused []string
	named := newNamedTargets(p.After())
	for _, c := range api.WithoutLookups(*calls) {
		if !slices.ContainsFunc(spec.Reach.Targets, func(t api.Target) bool { return allows(t, c.To, found[t]) || named.allow(t, c.To) }) {
			refused = append(refused, c.Destination())
		}
	}
	const most = 20
	if len(refused) > most {
		refused = append(refused[:most], "more (see `orch net rules`)")
	}
	if len(refused) > 0 {
		p.Warn("service %s: x-orch.reach refuses calls of the last week: %s", spec.Name, strings.Join(refused, ", "))
	}
}

// warnEntries names the entries that lead nowhere. found has the callees of each entry.
func warnEntries(p *change.Plan, svc *api.Service, callees network.Callees, found map[api.Target][]network.Callee) {
	spec, routes, listed := &svc.Spec, network.PrivateRoutes(p.After()), make(map[api.ServiceID]bool)
	for _, list := range found {
		for _, c := range list {
			listed[c.Service.ID] = true
		}
	}
	mayBeNear := func(c network.Callee) bool {
		to := c.Service
		return to.Stack != svc.Stack || to.Spec.Task.NetworkMode != "" ||
			slices.ContainsFunc(spec.Networks, func(n string) bool { return slices.Contains(to.Spec.Networks, n) })
	}
	for _, t := range spec.Reach.Targets {
		inHosts := slices.ContainsFunc(spec.Task.Options().ExtraHosts, func(h api.HostEntry) bool { return strings.EqualFold(h.Name, t.Host) })
		foreign := callees.Foreign(svc.Stack, spec, t.Host)
		switch {
		case t.Internet, inHosts, strings.ContainsAny(t.Host, ":*"), slices.ContainsFunc(found[t], mayBeNear):
		case routes[t.Host] && (len(found[t]) == 0 || strings.Contains(t.Host, ".")):
		case len(found[t]) > 0:
			p.Warn("service %s: x-orch.reach lists %s, but the two share no network", spec.Name, t.Host)
		case !strings.Contains(t.Host, "."):
			p.Warn("service %s: x-orch.reach lists %s, which is no service: write a service of another stack as STACK_NAME, and a DNS name in full", spec.Name, t.Host)
		case len(foreign) > 0 && !listed[foreign[0].Service.ID]:
			p.Warn("service %s: x-orch.reach lists %s, which counts as a name outside the cluster: to call the service of another stack with that name, list %s", spec.Name, t.Host, foreign[0].Service.Spec.Name)
		}
	}
}

// allows reports whether an entry of a reach, which stands for these callees, has a call's destination. Calls are
// remembered by service, so an entry for one task counts for its service.
func allows(entry, call api.Target, callees []network.Callee) bool {
	if entry.Internet || !entry.HasPorts(call.Ports) {
		return false
	}
	if addr, ok := call.Addresses(); ok {
		addrs, _ := entry.Addresses()
		return addrs.Contains(addr.Addr())
	}
	return slices.ContainsFunc(callees, func(c network.Callee) bool { return c.Service.Spec.Name == call.Host }) ||
		entry.Host == call.Host || entry.HasName(call.Host) && strings.Contains(call.Host, ".")
}
