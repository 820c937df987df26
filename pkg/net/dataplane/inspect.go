package dataplane

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// view has the data that the inspect_*.go files read. They change nothing.
type view struct {
	*state   // the last plan's, or read from the maps before the first plan
	clock    clock
	maps     map[string]*ebpf.Map
	services serviceNames // nil if unknown
	port     uint16       // of the overlay
}

// inspect calls look with a view of the data plane, while no plan is applied.
func inspect[T any](d *Dataplane, look func(*view) (T, error)) (T, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, stateErr := d.current()
	now, clockErr := d.clock()
	if err := errors.Join(stateErr, clockErr); err != nil {
		var none T
		return none, err
	}
	return look(&view{state: s, clock: now, maps: d.maps, services: d.services, port: d.cfg.Port})
}

// perCPU reads the value that each CPU has for an id.
func perCPU[V any](m *ebpf.Map, id uint32) ([]V, error) {
	var values []V
	if err := m.Lookup(id, &values); err != nil {
		return nil, fmt.Errorf("read %s: %w", m, err)
	}
	return values, nil
}

func plus(a, b bpf.OrchStats) bpf.OrchStats {
	return bpf.OrchStats{Packets: a.Packets + b.Packets, Bytes: a.Bytes + b.Bytes, Flows: a.Flows + b.Flows}
}

func compareKeys(a, b api.FrontendKey) int {
	return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol))
}
