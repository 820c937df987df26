package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Traffic returns the connections that have entered at this node, by the address of their backend,
// since the backend was added. Backends without connections are left out. Unlike Frontends, it
// copies no flows, and plans do not wait while it counts them.
func (d *Dataplane) Traffic() (map[netip.Addr]api.Traffic, error) {
	var now clock
	used := make(map[uint32]uint32) // addresses by backend id
	traffic, err := inspect(d, func(v *view) (map[netip.Addr]api.Traffic, error) {
		now = v.clock
		traffic := make(map[netip.Addr]api.Traffic)
		for id, b := range v.backends {
			sum, err := sumStats(v.maps, bpf.OrchMapBackendStats, id)
			if err != nil {
				return nil, err
			}
			if sum.Packets == 0 {
				continue
			}
			var handshakes bpf.OrchHandshakeSum
			if err := v.maps[bpf.OrchMapHandshakeSums].Lookup(id, &handshakes); err != nil {
				return nil, fmt.Errorf("read handshake_sums: %w", err)
			}
			t := traffic[addrOf(b.Addr)]
			t.New, t.Handshakes = t.New+sum.Flows, t.Handshakes+handshakes.Count
			t.HandshakeTime += time.Duration(handshakes.Micros) * time.Microsecond
			used[id], traffic[addrOf(b.Addr)] = b.Addr, t
		}
		return traffic, nil
	})
	if err != nil || len(used) == 0 {
		return traffic, err
	}
	count := func(proto uint8, f bpf.OrchFlow) {
		if f.Addr != 0 && used[f.Backend] == f.Addr && !isOver(f.Flags) && !now.hasEnded(proto, f.Flags, f.Seen) {
			t := traffic[addrOf(f.Addr)]
			t.Open++
			traffic[addrOf(f.Addr)] = t
		}
	}
	var errs []error
	for _, group := range slices.Backward(allFlowMaps) { // in this order, a flow that is promoted does not count twice
		errs = append(errs,
			each(d.maps[group.flows], func(k bpf.OrchFlowKey, f bpf.OrchFlow) { count(k.Proto, f) }),
			each(d.maps[group.flows6], func(k bpf.OrchFlow6Key, f bpf.OrchFlow) { count(k.K.Proto, f) }))
	}
	return traffic, errors.Join(errs...)
}

// Connections returns the numbers of new and of failed connections that have entered at this node, by the
// address of their backend, since the backend was added. Backends without connections are left out. It reads
// no flows, so it is cheap.
func (d *Dataplane) Connections() (map[netip.Addr]api.Connections, error) {
	return inspect(d, func(v *view) (map[netip.Addr]api.Connections, error) {
		all := make(map[netip.Addr]api.Connections)
		for id, b := range v.backends {
			sum, err := sumStats(v.maps, bpf.OrchMapBackendStats, id)
			if err != nil {
				return nil, err
			}
			if sum.Flows == 0 {
				continue
			}
			var failed uint64
			if err := v.maps[bpf.OrchMapFailures].Lookup(id, &failed); err != nil {
				return nil, fmt.Errorf("read failures: %w", err)
			}
			c := all[addrOf(b.Addr)]
			all[addrOf(b.Addr)] = api.Connections{New: c.New + sum.Flows, Failed: c.Failed + failed}
		}
		return all, nil
	})
}
