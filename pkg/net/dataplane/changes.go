package dataplane

import (
	"bytes"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Most plans follow a step of a task on another node. They differ from the last plan in a few endpoints and backends,
// and the rest of the state is not computed again.

// changes has the entries in which a plan differs from the last one.
type changes struct {
	addrs     map[netip.Addr]bool // of the endpoints that are new, changed or gone
	endpoints []api.PlanEndpoint  // the plan's, with these addresses
	frontends []api.Frontend      // the plan's, with other backends or with one of these addresses
	indexes   []int               // of these frontends, in both plans
}

// taskChanges returns false if a plan differs from the last one in more than other nodes' endpoints, and the backends
// and waits of frontends.
func (d *Dataplane) taskChanges(plan *api.NetworkPlan) (c changes, only bool) {
	last := d.last
	if last == nil || d.have == nil || !d.switched {
		return c, false
	}
	if d.have.node.Mtu != uint32(d.mtu) || !sameButTasks(plan, last) {
		return c, false
	}
	c.addrs = changedAddrs(last.Endpoints, plan.Endpoints)
	c.endpoints = endpointsAt(plan.Endpoints, c.addrs)
	for _, e := range slices.Concat(c.endpoints, endpointsAt(last.Endpoints, c.addrs)) {
		if e.Node == plan.Underlay || !hasSet(last, e.Networks) || !hasSet(plan, e.Networks) {
			return c, false // slots, devices or pairs of sets may change
		}
	}
	hasChanged := func(b api.Backend) bool { return c.addrs[b.Addr] }
	for i := range plan.Frontends {
		f, before := &plan.Frontends[i], &last.Frontends[i]
		if !sameButBackends(f, before) {
			return c, false
		}
		if f.Wait != before.Wait || !slices.Equal(f.Backends, before.Backends) || slices.ContainsFunc(f.Backends, hasChanged) {
			c.frontends = append(c.frontends, *f)
			c.indexes = append(c.indexes, i)
		}
	}
	return c, d.mayApply(plan, c)
}

// mayApply reports whether the changes are valid, and fit beside the entries that they replace.
func (d *Dataplane) mayApply(plan *api.NetworkPlan, c changes) bool {
	part := api.NetworkPlan{Underlay: plan.Underlay, Pool: plan.Pool, Endpoints: c.endpoints, Frontends: c.frontends}
	endpointsFit := len(d.last.Endpoints)+len(c.endpoints) <= int(d.cfg.MaxEndpoints)
	backendsFit := len(d.have.backends)+countBackends(c.frontends) < int(d.cfg.MaxBackends)
	return endpointsFit && backendsFit && checkAddresses(part) == nil
}

// changedAddrs returns the addresses whose endpoints differ between two sorted lists.
func changedAddrs(a, b []api.PlanEndpoint) map[netip.Addr]bool {
	addrs := make(map[netip.Addr]bool)
	for len(a) > 0 && len(b) > 0 {
		switch {
		case sameEndpoint(&a[0], &b[0]):
			a, b = a[1:], b[1:]
		case a[0].Addr.Less(b[0].Addr):
			addrs[a[0].Addr] = true
			a = a[1:]
		default:
			addrs[b[0].Addr] = true
			b = b[1:]
		}
	}
	for _, e := range slices.Concat(a, b) {
		addrs[e.Addr] = true
	}
	return addrs
}

func endpointsAt(all []api.PlanEndpoint, addrs map[netip.Addr]bool) (list []api.PlanEndpoint) {
	for i := range all {
		if addrs[all[i].Addr] {
			list = append(list, all[i])
		}
	}
	return list
}

// hasSet reports whether an endpoint or a frontend of a plan has exactly these networks.
func hasSet(plan *api.NetworkPlan, networks []uint32) bool {
	return slices.ContainsFunc(plan.Frontends, func(f api.Frontend) bool { return slices.Equal(f.Networks, networks) }) ||
		slices.ContainsFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return slices.Equal(e.Networks, networks) })
}

func sameButTasks(a, b *api.NetworkPlan) bool {
	sameNode := a.Node == b.Node && a.Underlay == b.Underlay
	sameAddresses := a.Pool == b.Pool && a.Pool6 == b.Pool6 && slices.Equal(a.Floating, b.Floating)
	samePeers := slices.EqualFunc(a.Members, b.Members, sameMember) && sameTunnels(a.Tunnels, b.Tunnels)
	if !sameNode || !sameAddresses || !samePeers {
		return false
	}
	return len(a.Frontends) == len(b.Frontends) && tunnelOf(*a) == tunnelOf(*b) && reflect.DeepEqual(a.Rules, b.Rules)
}

func sameMember(a, b api.Member) bool {
	return a.Node == b.Node && a.Addr == b.Addr && a.Step == b.Step && slices.EqualFunc(a.Keys, b.Keys, sameKey)
}

func sameKey(a, b api.TunnelKey) bool { return a.Epoch == b.Epoch && bytes.Equal(a.Public, b.Public) }

func sameTunnels(a, b api.TunnelPlan) bool {
	return a.Send == b.Send && a.Steps == b.Steps && slices.Equal(a.Epochs, b.Epochs) && slices.Equal(a.Devices, b.Devices)
}

func sameEndpoint(a, b *api.PlanEndpoint) bool {
	samePlace := a.Addr == b.Addr && a.Node == b.Node && a.IfIndex == b.IfIndex
	sameAccess := a.Outside == b.Outside && a.Encrypted == b.Encrypted && slices.Equal(a.Networks, b.Networks)
	return samePlace && sameAccess
}

func sameButBackends(a, b *api.Frontend) bool {
	sameIdentity := a.FrontendKey == b.FrontendKey && a.Service == b.Service
	sameDelivery := a.Host == b.Host && a.Affinity == b.Affinity && a.DSR == b.DSR
	sameClients := a.Allow == b.Allow && slices.Equal(a.Networks, b.Networks)
	sameLimits := a.Limit == b.Limit && a.OwnLimit == b.OwnLimit && a.Exempt == b.Exempt
	return sameIdentity && sameDelivery && sameClients && sameLimits
}

// applyChanges writes to the kernel only the entries in which a plan differs from the last one. c names these entries.
func (d *Dataplane) applyChanges(plan *api.NetworkPlan, c changes) error {
	s := d.have
	before := s.part(d.last, c)
	d.have, d.last = nil, nil // to be read again if a step fails
	s.replace(before, plan, c)
	after := s.part(plan, c)
	if err := d.maps[bpf.OrchMapNodeConfig].Put(uint32(0), s.node); err != nil {
		return fmt.Errorf("update node_config: %w", err)
	}
	if err := d.addEntries(before, after); err != nil {
		return err
	}
	if err := d.removeEntries(before, after); err != nil {
		return err
	}
	d.have, d.last, d.plan = s, plan, plan
	d.tellOrphaned(before, after)
	return nil
}

// part returns a state with only the endpoints and frontends of some changes. The plan is that of s.
func (s *state) part(plan *api.NetworkPlan, c changes) *state {
	p := &state{
		endpoints: map[uint32]bpf.OrchEndpoint{}, frontends: map[bpf.OrchFrontend6Key]bpf.OrchFrontend{},
		backends: map[uint32]bpf.OrchBackend{}, places: map[place]uint32{},
		tables: map[uint32][]uint32{}, candidates: map[uint32][]candidate{},
	}
	for addr := range c.addrs {
		if e, exists := s.endpoints[be32(addr)]; exists {
			p.endpoints[be32(addr)] = e
		}
	}
	for _, i := range c.indexes {
		f := &plan.Frontends[i]
		key := frontendKey(f.FrontendKey)
		id := s.frontends[key].Id
		p.frontends[key], p.tables[id], p.candidates[id] = s.frontends[key], s.tables[id], s.candidates[id]
		for _, b := range f.Backends {
			at := place{id, be32(b.Addr)}
			backend := s.places[at]
			p.places[at], p.backends[backend] = backend, s.backends[backend]
		}
	}
	return p
}

// replace replaces a part of the state by the changed entries of a plan.
func (s *state) replace(old *state, plan *api.NetworkPlan, c changes) {
	s.node.Generation = uint64(plan.Generation)
	for addr := range old.endpoints {
		delete(s.endpoints, addr)
	}
	for _, e := range c.endpoints {
		s.addEndpoint(e, plan)
	}
	for at := range old.places {
		delete(s.places, at)
	}
	free := ids[bpf.OrchBackend]{taken: s.backends}
	for _, f := range c.frontends {
		s.addFrontend(f, old.frontends[frontendKey(f.FrontendKey)].Id, old, &free)
	}
	for at, id := range old.places { // last, because the kernel has these ids until the new ones are written
		if _, stays := s.places[at]; !stays {
			delete(s.backends, id)
		}
	}
}
