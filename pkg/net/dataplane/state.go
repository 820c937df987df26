package dataplane

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
)

// state is the content of the maps that user space writes, as structures of the maps.
type state struct {
	node      bpf.OrchNodeConfig
	members   map[uint32]bpf.OrchMemberFlags
	floating  map[bpf.OrchAddr6]uint32
	endpoints map[uint32]bpf.OrchEndpoint
	pairs     map[bpf.OrchNetPair]uint32
	frontends map[bpf.OrchFrontend6Key]bpf.OrchFrontend
	backends  map[uint32]bpf.OrchBackend
	// tables has each frontend's Maglev table by frontend id: first the number of places,
	// then the places. nil means that the content is unknown.
	tables map[uint32][]uint32
	rules  ruleState
	places map[place]uint32 // ids of backends

	// The following fields are not stored in the maps, so they are unset in a state that was read from the
	// kernel.

	candidates  map[uint32][]candidate // the backends that each table was computed from
	lastBackend uint32                 // no id is higher
	sets        networkSets
	here        map[uint64]bool // the network sets of this node's tasks
	tunnels     []int           // the WireGuard interfaces
	sealed      []int           // see api.PlanRules
	silent      map[uint32]bool // addresses of silent nodes; only set by ends
	unreachable map[uint32]bool // see restraints; only set by ends
}

// place identifies a backend, since frontends can share an address.
type place struct{ frontend, addr uint32 }

func placesOf(backends map[uint32]bpf.OrchBackend) map[place]uint32 {
	places := make(map[place]uint32, len(backends))
	for id, b := range backends {
		places[place{b.Frontend, b.Addr}] = id
	}
	return places
}

// candidate is a backend that can have places in a table.
type candidate struct {
	addr   netip.AddrPort
	weight uint16
	id     uint32
}

// devices returns the interfaces that need a program.
func (s *state) devices() map[device]bool {
	devices := make(map[device]bool)
	for _, e := range s.endpoints {
		if e.Ifindex != 0 { // it is on this node, and has its interface
			devices[device{taskTC, int(e.Ifindex)}] = true
		}
	}
	for _, ifindex := range s.sealed { // the program drops all packets of an unknown task
		devices[device{taskTC, ifindex}] = true
	}
	for _, ifindex := range s.tunnels {
		devices[device{tunnelTC, ifindex}] = true
	}
	delete(devices, device{taskTC, 0})
	delete(devices, device{tunnelTC, 0})
	return devices
}

// wanted computes the state for a plan. Frontends and backends that are in have keep their
// ids.
func wanted(plan api.NetworkPlan, have *state, mtu int) *state {
	s := &state{
		node:      nodeConfig(plan, mtu),
		members:   make(map[uint32]bpf.OrchMemberFlags),
		floating:  make(map[bpf.OrchAddr6]uint32),
		endpoints: make(map[uint32]bpf.OrchEndpoint, len(plan.Endpoints)),
		frontends: make(map[bpf.OrchFrontend6Key]bpf.OrchFrontend, len(plan.Frontends)),
		backends:  make(map[uint32]bpf.OrchBackend, len(have.backends)),
		tables:    make(map[uint32][]uint32, len(plan.Frontends)),
		rules:     wantedRules(plan.Rules, &have.rules),

		candidates: make(map[uint32][]candidate, len(plan.Frontends)),
		places:     make(map[place]uint32, len(have.backends)),
		sets:       make(networkSets),
		here:       make(map[uint64]bool),
		tunnels:    plan.Tunnels.Devices,
		sealed:     plan.Rules.Sealed,
	}
	for _, m := range plan.Members {
		s.members[be32(m.Addr)] = memberFlags(m, plan.Tunnels)
	}
	for _, addr := range plan.Floating {
		s.floating[addr6(addr)] = 1
	}
	for _, e := range plan.Endpoints {
		s.addEndpoint(e, &plan)
	}
	s.assignSlots(plan, have)
	s.addFrontends(plan.Frontends, have)
	s.pairs = s.sets.pairs(s.here)
	return s
}

// addEndpoint adds an endpoint of a plan, without its slot. The plan's rules must be in s.rules.
func (s *state) addEndpoint(e api.PlanEndpoint, plan *api.NetworkPlan) {
	v := bpf.OrchEndpoint{Node: be32(e.Node), Netset: s.sets.add(e.Networks)}
	if e.Node == plan.Underlay {
		v.Ifindex = uint32(e.IfIndex)
		s.here[v.Netset] = true
	}
	_, ruled := s.rules.callers[be32(e.Addr)]
	_, confined := slices.BinarySearchFunc(plan.Rules.Confined, e.Addr, netip.Addr.Compare)
	v.Flags = flag(e.Outside, bpf.OrchEndpointFlagsENDPOINT_OUTSIDE) | flag(e.Encrypted, bpf.OrchEndpointFlagsENDPOINT_ENCRYPTED) |
		flag(ruled, bpf.OrchEndpointFlagsENDPOINT_REACH) | flag(confined, bpf.OrchEndpointFlagsENDPOINT_CONFINED)
	s.endpoints[be32(e.Addr)] = v
}

// assignSlots numbers the tasks of this node. Tasks that are in have keep their slots.
func (s *state) assignSlots(plan api.NetworkPlan, have *state) {
	taken := make(map[uint32]bool)
	for _, e := range have.endpoints {
		taken[e.Slot] = true
	}
	slots := ids[bool]{taken: taken}
	for _, e := range plan.Endpoints {
		if e.Node != plan.Underlay {
			continue
		}
		addr := be32(e.Addr)
		v := s.endpoints[addr]
		if v.Slot = have.endpoints[addr].Slot; v.Slot == 0 {
			v.Slot = slots.next()
		}
		s.endpoints[addr] = v
	}
}

// flag returns a flag of an enum, or 0.
func flag[F ~uint32](on bool, f F) F {
	if on {
		return f
	}
	return 0
}

func nodeConfig(plan api.NetworkPlan, mtu int) bpf.OrchNodeConfig {
	if !plan.Underlay.IsValid() {
		return bpf.OrchNodeConfig{}
	}
	var mask [4]byte
	binary.BigEndian.PutUint32(mask[:], uint32(math.MaxUint32)<<(32-plan.Pool.Bits()))
	node := bpf.OrchNodeConfig{
		Underlay:   be32(plan.Underlay),
		Pool:       be32(plan.Pool.Masked().Addr()),
		PoolMask:   binary.NativeEndian.Uint32(mask[:]),
		Mtu:        uint32(mtu),
		Generation: uint64(plan.Generation),
		Tunnel:     tunnelOf(plan),
	}
	if plan.Pool6.IsValid() {
		w := addr6(plan.Pool6.Addr()).W
		node.Pool6 = [3]uint32(w[:3])
	}
	return node
}

// wireguardMissing is WIREGUARD_MISSING of types.h.
const wireguardMissing = math.MaxUint32

// tunnelOf returns the WireGuard interface to send through, 0 if nothing is encrypted,
// or wireguardMissing.
func tunnelOf(plan api.NetworkPlan) uint32 {
	if len(plan.Tunnels.Epochs) == 0 && !slices.ContainsFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return e.Encrypted }) {
		return 0
	}
	if device := plan.Tunnels.SendDevice(); device != 0 {
		return uint32(device)
	}
	return wireguardMissing
}

func memberFlags(m api.Member, tunnels api.TunnelPlan) bpf.OrchMemberFlags {
	encrypts := slices.ContainsFunc(m.Keys, func(k api.TunnelKey) bool { return k.Epoch == tunnels.Send })
	return bpf.OrchMemberFlagsMEMBER_KNOWN | flag(encrypts, bpf.OrchMemberFlagsMEMBER_ENCRYPTS) |
		flag(m.Step >= api.PairSends, bpf.OrchMemberFlagsMEMBER_ENCRYPT_TO) |
		flag(m.Step >= api.PairEncrypted, bpf.OrchMemberFlagsMEMBER_NEVER_CLEAR)
}

// addFrontends adds frontends with their backends and tables. Their endpoints must be in s.endpoints.
func (s *state) addFrontends(frontends []api.Frontend, have *state) {
	taken := make(map[uint32]bool, len(have.frontends))
	for _, f := range have.frontends {
		taken[f.Id] = true
	}
	frontendIDs, backendIDs := ids[bool]{taken: taken}, ids[bpf.OrchBackend]{taken: have.backends}
	for _, f := range frontends {
		fe, ok := have.frontends[frontendKey(f.FrontendKey)]
		if !ok {
			fe.Id = frontendIDs.next()
		}
		s.addFrontend(f, fe.Id, have, &backendIDs)
	}
}

// addFrontend adds one frontend. Its backends keep the ids that they have, and new ones get free ids.
func (s *state) addFrontend(f api.Frontend, id uint32, have *state, free *ids[bpf.OrchBackend]) {
	for _, b := range f.Backends {
		at := place{id, be32(b.Addr)}
		backend, ok := have.places[at]
		if !ok {
			backend = free.next()
		}
		s.places[at], s.lastBackend = backend, max(s.lastBackend, backend)
	}
	s.frontends[frontendKey(f.FrontendKey)] = bpf.OrchFrontend{
		Id: id, Netset: s.sets.add(f.Networks),
		Flags: flag(f.Host, bpf.OrchFrontendFlagsFRONTEND_HOST) | flag(f.Affinity, bpf.OrchFrontendFlagsFRONTEND_AFFINITY) |
			flag(f.DSR, bpf.OrchFrontendFlagsFRONTEND_DSR) | flag(f.Wait > 0, bpf.OrchFrontendFlagsFRONTEND_WAITS) |
			s.rules.addGuard(f, id),
	}
	s.addBackends(f, id, have)
}

// addBackends adds the backends and the table of a frontend. Their endpoints and ids must be in
// s.endpoints and s.places. The table of have is kept if it has the same backends.
func (s *state) addBackends(f api.Frontend, id uint32, have *state) {
	candidates := make([]candidate, 0, len(f.Backends))
	for _, b := range f.Backends {
		addr := be32(b.Addr)
		endpoint, backend := s.endpoints[addr], s.places[place{id, addr}]
		encrypted := endpoint.Flags&bpf.OrchEndpointFlagsENDPOINT_ENCRYPTED != 0
		s.backends[backend] = bpf.OrchBackend{
			Addr: addr, Port: be16(b.Port), Node: endpoint.Node, Frontend: id,
			Flags: flag(encrypted, bpf.OrchBackendFlagsBACKEND_ENCRYPTED) | flag(b.Draining, bpf.OrchBackendFlagsBACKEND_DRAINING) |
				flag(f.DSR, bpf.OrchBackendFlagsBACKEND_DSR),
		}
		if !b.Draining && s.reachable(addr) {
			candidates = append(candidates, candidate{netip.AddrPortFrom(b.Addr, b.Port), b.Weight, backend})
		}
	}
	if !slices.ContainsFunc(candidates, func(c candidate) bool { return c.weight > 0 }) {
		for i := range candidates { // a backend without weight is better than none
			candidates[i].weight = 1
		}
	}
	s.candidates[id], s.tables[id] = candidates, have.tables[id]
	if before, known := have.candidates[id]; !known || s.tables[id] == nil || !slices.Equal(before, candidates) {
		s.tables[id] = tableOf(candidates)
	}
}

func tableOf(candidates []candidate) []uint32 {
	backends, ids := make([]loadbalancer.Backend, len(candidates)), make([]uint32, len(candidates))
	for i, c := range candidates {
		backends[i], ids[i] = loadbalancer.Backend{Name: c.addr.String(), Weight: c.weight}, c.id
	}
	return table(backends, ids)
}

// reachable reports whether packets can be delivered to an endpoint. A task on this node
// needs its interface first.
func (s *state) reachable(addr uint32) bool {
	e, ok := s.endpoints[addr]
	return ok && (e.Node != s.node.Underlay || e.Ifindex != 0)
}

// table computes a frontend's Maglev table: the number of places, then the backend id of
// each place.
func table(candidates []loadbalancer.Backend, ids []uint32) []uint32 {
	places := loadbalancer.Table(candidates, loadbalancer.Size(len(candidates)))
	content := make([]uint32, 1+len(places))
	content[0] = uint32(len(places))
	for at, i := range places {
		content[1+at] = ids[i]
	}
	return content
}

// ids returns the lowest numbers that are no keys of a map, beginning with 1.
type ids[V any] struct {
	taken map[uint32]V
	last  uint32
}

func (i *ids[V]) next() uint32 {
	for {
		i.last++
		if _, taken := i.taken[i.last]; !taken {
			return i.last
		}
	}
}
