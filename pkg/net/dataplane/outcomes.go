package dataplane

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
)

// TakeEvidence returns the plan in the kernel, and what became of the TCP connections that have entered at this node
// since the last call: see outcome.h. Backends without news are left out. The plan is nil until one is applied, and is
// the same pointer until the next one is.
func (d *Dataplane) TakeEvidence() (*api.NetworkPlan, map[api.FrontendKey]map[netip.Addr]loadbalancer.Evidence, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.have == nil {
		return nil, nil, nil
	}
	now, err := d.readOutcomes()
	if err != nil {
		return nil, nil, err
	}
	before := d.outcomes
	if d.outcomes = now; before == nil { // the counts are from an earlier daemon's time
		return d.plan, nil, nil
	}
	evidence := make(map[api.FrontendKey]map[netip.Addr]loadbalancer.Evidence)
	var keys map[uint32]api.FrontendKey
	for id, is := range now {
		var was bpf.OrchOutcomes
		if id < len(before) {
			was = before[id]
		}
		if is == was {
			continue
		}
		b, exists := d.have.backends[uint32(id)]
		if !exists {
			continue
		}
		if keys == nil {
			keys = d.frontendKeys()
		}
		key := keys[b.Frontend]
		if evidence[key] == nil {
			evidence[key] = make(map[netip.Addr]loadbalancer.Evidence)
		}
		evidence[key][addrOf(b.Addr)] = loadbalancer.Evidence{
			Offered: int(is.Opened - was.Opened), Failed: int(is.Refused - was.Refused),
			Served: int(is.Accepted - was.Accepted), Answered: int(is.Answered - was.Answered), Prompt: int(is.Prompt - was.Prompt),
		}
	}
	return d.plan, evidence, nil
}

// frontendKeys returns the keys of the plan's frontends by id.
func (d *Dataplane) frontendKeys() map[uint32]api.FrontendKey {
	keys := make(map[uint32]api.FrontendKey, len(d.plan.Frontends))
	for _, f := range d.plan.Frontends {
		keys[d.have.frontends[frontendKey(f.FrontendKey)].Id] = f.FrontendKey
	}
	return keys
}

// readOutcomes reads the counters of all backends in one call. The index is the backend's id.
func (d *Dataplane) readOutcomes() ([]bpf.OrchOutcomes, error) {
	ids, outcomes := make([]uint32, d.have.lastBackend+1), make([]bpf.OrchOutcomes, d.have.lastBackend+1)
	_, err := d.maps[bpf.OrchMapOutcomes].BatchLookup(new(ebpf.MapBatchCursor), ids, outcomes, nil)
	if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil, fmt.Errorf("read outcomes: %w", err)
	}
	return outcomes, nil
}

// clearOutcomes prepares the id of a deleted backend for the next one.
func (d *Dataplane) clearOutcomes(id uint32) error {
	if err := d.maps[bpf.OrchMapOutcomes].Put(id, bpf.OrchOutcomes{}); err != nil {
		return fmt.Errorf("clear outcomes: %w", err)
	}
	if int(id) < len(d.outcomes) {
		d.outcomes[id] = bpf.OrchOutcomes{}
	}
	return nil
}

// clearServedPort prepares the id of a deleted frontend for the next one.
func (d *Dataplane) clearServedPort(id uint32) error {
	if err := d.maps[bpf.OrchMapServedPorts].Put(id, uint32(0)); err != nil {
		return fmt.Errorf("clear served_ports: %w", err)
	}
	return nil
}
