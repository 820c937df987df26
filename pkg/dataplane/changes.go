package dataplane

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Most plans change only the state of a few backends: a task is ready, drains, or gets
// another weight. In a large cluster, computing the whole state takes tens of milliseconds.
// Comparing two plans takes less than one, because unchanged lists share their memory.

// onlyBackends returns the frontends that differ from the last plan. It returns false if
// the plans differ in more than flags and weights of backends.
func (d *Dataplane) onlyBackends(plan api.NetworkPlan, mtu int) ([]api.Frontend, bool) {
	last := d.last
	if last == nil || d.have == nil || !d.switched {
		return nil, false
	}
	if d.have.node.Mtu != uint32(mtu) || !sameButFrontends(&plan, last) || len(plan.Frontends) != len(last.Frontends) {
		return nil, false
	}
	var changed []api.Frontend
	for i, f := range plan.Frontends {
		before := last.Frontends[i]
		if !sameButBackends(f, before) {
			return nil, false
		}
		if equal(f.Backends, before.Backends, func(a, b api.Backend) bool { return a == b }) {
			continue
		}
		if !slices.EqualFunc(f.Backends, before.Backends, func(a, b api.Backend) bool { return a.Addr == b.Addr && a.Port == b.Port }) {
			return nil, false
		}
		changed = append(changed, f)
	}
	return changed, true
}

func sameButFrontends(a, b *api.NetworkPlan) bool {
	sameNode := a.Node == b.Node && a.Underlay == b.Underlay
	sameAddresses := a.Pool == b.Pool && a.Pool6 == b.Pool6 && slices.Equal(a.Floating, b.Floating)
	samePeers := equal(a.Members, b.Members, sameMember) && sameTunnels(a.Tunnels, b.Tunnels)
	if !sameNode || !sameAddresses || !samePeers {
		return false
	}
	return equal(a.Endpoints, b.Endpoints, sameEndpoint) && reflect.DeepEqual(a.Rules, b.Rules)
}

// equal compares two lists. Lists that share their memory are equal at once.
func equal[T any](a, b []T, same func(a, b T) bool) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.EqualFunc(a, b, same))
}

func sameMember(a, b api.Member) bool {
	return a.Node == b.Node && a.Addr == b.Addr && a.Step == b.Step && slices.EqualFunc(a.Keys, b.Keys, sameKey)
}

func sameKey(a, b api.TunnelKey) bool { return a.Epoch == b.Epoch && bytes.Equal(a.Public, b.Public) }

func sameTunnels(a, b api.TunnelPlan) bool {
	return a.Send == b.Send && a.Steps == b.Steps && slices.Equal(a.Epochs, b.Epochs) && slices.Equal(a.Devices, b.Devices)
}

func sameEndpoint(a, b api.PlanEndpoint) bool {
	return a.Addr == b.Addr && a.Node == b.Node && a.IfIndex == b.IfIndex && a.Outside == b.Outside && a.Encrypted == b.Encrypted && slices.Equal(a.Networks, b.Networks)
}

func sameButBackends(a, b api.Frontend) bool {
	sameIdentity := a.FrontendKey == b.FrontendKey && a.Service == b.Service
	sameDelivery := a.Host == b.Host && a.Affinity == b.Affinity && a.DSR == b.DSR
	sameClients := a.Allow == b.Allow && slices.Equal(a.Networks, b.Networks)
	sameLimits := a.Limit == b.Limit && a.OwnLimit == b.OwnLimit && a.Exempt == b.Exempt
	sameRules := sameClients && sameLimits && a.Wait == b.Wait
	return sameIdentity && sameDelivery && sameRules
}

// amend applies a plan that differs from the last one in flags and weights of the changed
// frontends' backends. That changes only their entries in backends, and their tables.
func (d *Dataplane) amend(plan api.NetworkPlan, changed []api.Frontend) error {
	have := d.have
	want := *have // shares the maps that stay the same
	want.node.Generation = uint64(plan.Generation)
	want.backends, want.tables, want.candidates = make(map[uint32]bpf.OrchBackend), make(map[uint32][]uint32), make(map[uint32][]candidate)
	for _, f := range changed {
		want.addBackends(f, have.frontends[frontendKey(f.FrontendKey)].Id, have)
	}
	d.have, d.last = nil, nil // to be read again if a step fails
	if err := d.maps[bpf.OrchMapNodeConfig].Put(uint32(0), want.node); err != nil {
		return fmt.Errorf("update node_config: %w", err)
	}
	if err := put(d.maps[bpf.OrchMapBackends], have.backends, want.backends); err != nil {
		return err
	}
	if err := d.writeTables(d.maps[bpf.OrchMapTables], have.tables, want.tables); err != nil {
		return err
	}
	have.node = want.node
	maps.Copy(have.backends, want.backends)
	maps.Copy(have.tables, want.tables)
	maps.Copy(have.candidates, want.candidates)
	d.have, d.last, d.plan = have, &plan, &plan
	return nil
}
