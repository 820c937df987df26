package dataplane

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// PreferLocal changes the pinned plan of a node that cannot reach the others. A frontend with a ready backend on this
// node then gives new flows only to such backends. The next Apply undoes that.
//
// It is for a daemon that cannot call Open, because the uplink is missing. It does nothing if no plan in this
// version's layout is pinned, as after a boot.
func PreferLocal(cfg Config) (err error) {
	cfg = cfg.withDefaults()
	d := &Dataplane{cfg: cfg, maps: make(map[string]*ebpf.Map)}
	if d.spec, err = prepareSpec(cfg, 0); err != nil {
		return err
	}
	for _, name := range []string{bpf.OrchMapNodeConfig, bpf.OrchMapEndpoints, bpf.OrchMapBackends, bpf.OrchMapTables} {
		m, err := pins.Load(cfg.PinDir, d.spec.Maps[name])
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("open map %s: %w", name, err)
		}
		defer m.Close()
		d.maps[name] = m
	}
	var have state
	var errs [3]error
	errs[0] = d.maps[bpf.OrchMapNodeConfig].Lookup(uint32(0), &have.node)
	have.endpoints, errs[1] = entries[uint32, bpf.OrchEndpoint](d.maps[bpf.OrchMapEndpoints])
	have.backends, errs[2] = entries[uint32, bpf.OrchBackend](d.maps[bpf.OrchMapBackends])
	if err := errors.Join(errs[:]...); err != nil {
		return fmt.Errorf("read state: %w", err)
	}
	backends, tables := have.preferringLocal()
	if err := d.writeTables(d.maps[bpf.OrchMapTables], nil, tables); err != nil {
		return err
	}
	return put(d.maps[bpf.OrchMapBackends], have.backends, backends)
}

// preferringLocal returns all backends, and the tables of the frontends that have a ready backend on this node. The
// other backends of these frontends drain, so that a repeated SYN leaves them.
func (s *state) preferringLocal() (backends map[uint32]bpf.OrchBackend, tables map[uint32][]uint32) {
	const draining = bpf.OrchBackendFlagsBACKEND_DRAINING
	local := make(map[uint32][]candidate) // by frontend
	for _, id := range slices.Sorted(maps.Keys(s.backends)) {
		b := s.backends[id]
		if b.Node == s.node.Underlay && b.Flags&draining == 0 && s.reachable(b.Addr) {
			local[b.Frontend] = append(local[b.Frontend], candidate{netip.AddrPortFrom(addrOf(b.Addr), 0), 1, id})
		}
	}
	backends, tables = maps.Clone(s.backends), make(map[uint32][]uint32)
	for id, b := range backends {
		if b.Node != s.node.Underlay && local[b.Frontend] != nil {
			b.Flags |= draining
			backends[id] = b
		}
	}
	for frontend, candidates := range local {
		tables[frontend] = tableOf(candidates)
	}
	return backends, tables
}
