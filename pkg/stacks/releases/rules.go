package releases

import (
	"cmp"
	"iter"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A rollback opens no port. Each port and service keeps the rules for clients of its last form, which is today's
// unless it was removed since. The release's rules apply only where the last form has none.

// forms yields the services of a stack today, and then in each release back to the rollback's target.
type forms iter.Seq[*form]

// past has the releases from a rollback's target on. It decodes one only when it is asked for, because most services,
// ports and routes of the target still exist today.
type past struct {
	unread history
	read   []*form // the newest first
	err    error   // of the first unreadable release, which ends the list
}

// forms yields the releases, the newest first.
func (p *past) forms(yield func(*form) bool) {
	for i := 0; i < len(p.read) || p.readNext(); i++ {
		if !yield(p.read[i]) {
			return
		}
	}
}

// services is like forms.
func (p *past) services(yield func([]api.ServiceSpec) bool) {
	p.forms(func(f *form) bool { return yield(f.specs) })
}

func (p *past) readNext() bool {
	if len(p.unread) == 0 || p.err != nil {
		return false
	}
	var c content
	if _, p.err = p.unread.last().read(&c); p.err != nil {
		return false
	}
	p.unread, p.read = p.unread[:len(p.unread)-1], append(p.read, formOf(c.Services))
	return true
}

// form has the services of a stack at one time.
type form struct {
	specs       []api.ServiceSpec
	byName      map[string]int   // places in specs
	byPublished map[uint16][]int // likewise
}

func formOf(specs []api.ServiceSpec) *form {
	f := &form{specs: specs, byName: make(map[string]int), byPublished: make(map[uint16][]int)}
	for i := range specs {
		f.byName[specs[i].Name] = i
		for _, port := range specs[i].Ports {
			if port.Published != 0 {
				f.byPublished[port.Published] = append(f.byPublished[port.Published], i)
			}
		}
	}
	return f
}

// keepRules gives the restored services their last rules for clients.
func (b *rollback) keepRules(since *past) error {
	var present []api.ServiceSpec
	for _, svc := range find.Services(b.snap, b.Stack) {
		present = append(present, svc.Spec)
	}
	first := formOf(present)
	all := forms(func(yield func(*form) bool) {
		if yield(first) {
			since.forms(yield)
		}
	})
	for i := range b.Services {
		spec := &b.Services[i]
		last := all.lastService(spec.Name)
		if err := checkNetworkMode(b.RollbackTo, spec.Name, spec.Task.NetworkMode, slices.ContainsFunc(last.Ports, isGuarded)); err != nil {
			return err
		}
		if spec.Task.NetworkMode != api.NetworkHost {
			b.keepPortRules(spec, all)
			b.keepLimit(spec, last)
		}
	}
	return nil
}

func (b *rollback) keepPortRules(spec *api.ServiceSpec, all forms) {
	ports := slices.Clone(spec.Ports)
	for i := range ports {
		port := &ports[i]
		last, number := all.lastPort(spec, *port), cmp.Or(port.Published, port.Target)
		if isGuarded(last) && last.Allow != port.Allow {
			port.Allow = last.Allow
			b.warn("service %s: port %d keeps its newer x-orch.allow (%s); only a deploy changes that", spec.Name, number, last.Allow)
		}
		if last.Limit.Count > 0 && last.Limit != port.Limit {
			port.Limit = last.Limit
			b.warn("service %s: port %d keeps its newer x-orch.limit (%v); only a deploy changes that", spec.Name, number, last.Limit)
		}
		if last.LosesAddress(*port) {
			port.HostIP = last.HostIP
			b.warn("service %s: port %d keeps its newer host_ip (%v); only a deploy changes that", spec.Name, number, last.HostIP)
		}
	}
	spec.Ports = nil
	for _, port := range ports { // two of them may have got one address
		if !slices.Contains(spec.Ports, port) {
			spec.Ports = append(spec.Ports, port)
		}
	}
}

// keepLimit keeps the service's limit, and the exemptions from all its limits.
func (b *rollback) keepLimit(spec, last *api.ServiceSpec) {
	if last.Connections.Count > 0 && last.Connections != spec.Connections {
		spec.Connections = last.Connections
		b.warn("service %s keeps its newer x-orch.limit (%v); only a deploy changes that", spec.Name, last.Connections)
	}
	if last.HasLimits() {
		spec.Exempt = last.Exempt
	}
}

func isGuarded(port api.Port) bool { return port.Allow.Restricts() }

// lastService returns the last form of a service of the target.
func (all forms) lastService(name string) *api.ServiceSpec {
	for f := range all {
		if at, has := f.byName[name]; has {
			return &f.specs[at]
		}
	}
	return &api.ServiceSpec{}
}

// lastPort returns the last form of a restored service's port.
func (all forms) lastPort(restored *api.ServiceSpec, port api.Port) api.Port {
	for f := range all {
		places := slices.Clone(f.byPublished[port.Published])
		if at, has := f.byName[restored.Name]; has {
			places = append(places, at)
		}
		slices.Sort(places)
		var found []api.Port
		for _, at := range slices.Compact(places) {
			found = append(found, successors(restored, port, &f.specs[at])...)
		}
		if same := slices.IndexFunc(found, port.SamePlace); same >= 0 {
			return found[same]
		}
		if len(found) > 0 {
			return found[max(0, slices.IndexFunc(found, isGuarded))]
		}
	}
	return port
}

// successors returns the ports of a later service that stand for a port of the restored one. The port may have got
// another number, or its service another name.
func successors(restored *api.ServiceSpec, port api.Port, later *api.ServiceSpec) (ports []api.Port) {
	for _, p := range later.Ports {
		sameTarget := p.Target == port.Target && p.Protocol == port.Protocol
		var stands bool
		switch {
		case later.Name != restored.Name:
			stands = sameTarget && p.Published != 0 && p.SamePlace(port)
		case p.SamePlace(port):
			stands = true
		default:
			stands = sameTarget && !slices.ContainsFunc(restored.Ports, p.SamePlace)
		}
		if stands {
			ports = append(ports, p)
		}
	}
	return ports
}
