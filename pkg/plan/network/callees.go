package network

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Callee is a service, or one of its tasks, under one of its names.
type Callee struct {
	Service *api.Service
	Task    *api.Task // nil: the virtual IP and all tasks

	stack string
	// global names count in the reach of every stack. Aliases and host names do not, because a stack chooses them
	// freely: it could take over an entry that means another service, or a name outside the cluster.
	global bool
}

// isOn reports whether a caller on one of these networks can call the callee.
func (c Callee) isOn(networks ...string) bool {
	return c.Service.Spec.Task.NetworkMode == api.NetworkHost ||
		slices.ContainsFunc(networks, func(n string) bool { return slices.Contains(c.Service.Spec.Networks, n) })
}

// Callees finds the services and tasks that the entries of a reach name. It has the names of the zone: see Names.
type Callees struct {
	view   *api.Snapshot
	byName map[string][]Callee
	dotted map[string][]string // the aliases and host names that a wildcard can match, by stack
}

// NewCallees knows the names of all services, and of the tasks that have an address.
func NewCallees(view *api.Snapshot) Callees {
	c := Callees{view, map[string][]Callee{}, map[string][]string{}}
	for _, svc := range api.Sorted(view.Services) {
		called := svc
		if name := svc.Spec.Task.NetworkMode.Owner(); name != "" { // a sidecar is called at its owner's addresses
			called = cmp.Or(view.ServiceByName(name), svc)
		}
		c.add(svc.Spec.Name, Callee{Service: called, stack: svc.Stack, global: true})
		if svc.Stack != "" {
			c.add(svc.Spec.Alias, Callee{Service: called, stack: svc.Stack})
		}
		for _, network := range api.SortedKeys(svc.Spec.NetworkAliases) {
			for _, alias := range svc.Spec.NetworkAliases[network] {
				c.add(alias, Callee{Service: called, stack: svc.Stack, global: svc.Stack == ""})
			}
		}
	}
	for _, t := range located(view, slices.Collect(maps.Values(view.Tasks))) {
		if svc := view.Services[t.ServiceID]; svc != nil {
			c.addTask(svc, t)
		}
	}
	return c
}

// ExpectedCallees also knows the names of the tasks that the services will get. Those tasks have no address.
func ExpectedCallees(view *api.Snapshot) Callees {
	const mostSlots = 1000 // each may be combined with each node
	c := NewCallees(view)
	for _, svc := range api.Sorted(view.Services) {
		if svc.Spec.Task.NetworkMode != "" {
			continue
		}
		first, last, nodes := 1, min(max(svc.Spec.Replicas, 1), mostSlots), []api.NodeID{""}
		if svc.Spec.Mode.Global() {
			first, last = 0, 0
		}
		if hostname := svc.Spec.Task.Hostname; strings.Contains(hostname, ".Node.") || last == 0 && strings.Contains(hostname, "{{") {
			nodes = api.SortedKeys(view.Nodes)
		}
		for slot := first; slot <= last; slot++ {
			for _, node := range nodes {
				c.addTask(svc, &api.Task{ServiceID: svc.ID, ServiceName: svc.Spec.Name, Slot: slot, NodeID: node})
			}
		}
	}
	return c
}

func (c Callees) addTask(svc *api.Service, t *api.Task) {
	for _, name := range GivenNames(svc, t, c.view.Nodes[t.NodeID]) {
		c.add(name, Callee{Service: svc, Task: t, stack: svc.Stack})
	}
	for _, name := range defaultNames(svc, t) {
		c.add(name, Callee{Service: svc, Task: t, stack: svc.Stack, global: true})
	}
}

func (c Callees) add(name string, callee Callee) {
	if name = strings.ToLower(name); name == "" {
		return
	}
	c.byName[name] = append(c.byName[name], callee)
	if !callee.global && strings.Contains(name, ".") {
		c.dotted[callee.stack] = append(c.dotted[callee.stack], name)
	}
}

// Of returns what an entry stands for, in the reach of a service of this stack. A callee may repeat.
func (c Callees) Of(stack string, caller *api.ServiceSpec, entry api.Target) (found []Callee) {
	if entry.Internet { // even if a service of another stack has that name
		return nil
	}
	if strings.HasPrefix(entry.Host, "*.") {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(c.dotted[stack]))) {
			if entry.HasName(name) {
				found = append(found, nearest(c.byName[name], stack, caller.Networks)...)
			}
		}
		return found
	}
	return c.find(caller, entry.Host, func(owners []Callee) []Callee { return nearest(owners, stack, caller.Networks) })
}

// Foreign returns the callees of other stacks that have a name on the caller's networks.
func (c Callees) Foreign(stack string, caller *api.ServiceSpec, name string) []Callee {
	return c.find(caller, name, func(owners []Callee) []Callee {
		return only(owners, func(o Callee) bool { return o.stack != stack && o.isOn(caller.Networks...) })
	})
}

// find returns the chosen owners of NAME or NAME.NETWORK, each also after "tasks.".
func (c Callees) find(caller *api.ServiceSpec, host string, choose func(owners []Callee) []Callee) []Callee {
	named := func(name string, fits func(Callee) bool) []Callee {
		if service, ok := strings.CutPrefix(name, "tasks."); ok {
			if found := choose(only(c.owners(caller, service), func(o Callee) bool { return o.Task == nil && fits(o) })); len(found) > 0 {
				return found
			}
		}
		return choose(only(c.owners(caller, name), fits))
	}
	found := named(host, func(Callee) bool { return true })
	for _, network := range caller.Networks {
		if name, ok := strings.CutSuffix(host, "."+strings.ToLower(network)); ok && len(found) == 0 {
			found = named(name, func(o Callee) bool { return o.isOn(network) })
		}
	}
	return found
}

// owners returns all that have a name. The caller's links hide other owners.
func (c Callees) owners(caller *api.ServiceSpec, name string) []Callee {
	for alias, service := range caller.Links {
		if strings.EqualFold(alias, name) {
			return only(c.byName[strings.ToLower(service)], func(o Callee) bool { return o.global && o.Task == nil })
		}
	}
	return c.byName[name]
}

// nearest returns the owners of a name that count for a caller, in the name server's order: the services of its stack,
// their tasks, then the services and the tasks of other stacks. Owners that share no network with the caller come last.
func nearest(owners []Callee, stack string, networks []string) (found []Callee) {
	tasks := only(owners, func(o Callee) bool { return o.global && o.Task != nil })
	if slices.ContainsFunc(tasks, func(o Callee) bool { return o.stack != tasks[0].stack }) {
		tasks = nil // "a-b-c-1" may be of the stack a or a-b
	}
	for _, group := range [][]Callee{
		only(owners, func(o Callee) bool { return o.stack == stack && o.Task == nil }),
		only(owners, func(o Callee) bool { return o.stack == stack && o.Task != nil }),
		only(owners, func(o Callee) bool { return o.global && o.Task == nil }),
		tasks,
	} {
		if slices.ContainsFunc(group, func(o Callee) bool { return o.isOn(networks...) }) {
			return group
		}
		if len(found) == 0 {
			found = group
		}
	}
	return found
}

func only(callees []Callee, is func(Callee) bool) []Callee {
	return slices.DeleteFunc(slices.Clone(callees), func(c Callee) bool { return !is(c) })
}
