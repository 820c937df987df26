package dataplane

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
)

const (
	// RestraintLife is how long the kernel obeys the last call of Restrain.
	RestraintLife = 15 * time.Second
	// admitAll is ADMIT_ALL of types.h.
	admitAll = 256
	// heaviestDetour is the weight of the backend that gets the largest part of a detour.
	heaviestDetour = 1000
)

// restraints is the content of the maps restraints and detours, with what it was computed from.
type restraints struct {
	verdicts map[api.FrontendKey]map[netip.Addr]loadbalancer.Verdict
	until    uint32 // ticks

	entries    map[uint32]bpf.OrchRestraint // by backend id; nil until the map is read
	detours    map[uint32][]uint32          // like state.tables
	candidates map[uint32]string            // the backends that each detour was computed from, as text
	// unreachable has the ids of the backends behind silent paths. It is replaced, never changed.
	unreachable map[uint32]bool
}

// Restrain makes the kernel obey the verdicts on the backends of some frontends, for RestraintLife: see table.h. It
// ends all other restraints, also an earlier daemon's. Open TCP connections keep their backends. Restrain keeps the
// verdicts, so the caller must not change them.
func (d *Dataplane) Restrain(verdicts map[api.FrontendKey]map[netip.Addr]loadbalancer.Verdict) error {
	now, err := nowTicks()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.restraints.verdicts, d.restraints.until = verdicts, now+ticksOf(RestraintLife)
	if d.have == nil {
		return nil // the next Apply writes them
	}
	return d.writeRestraints()
}

// writeRestraints fits the verdicts to the backends in d.have. It writes a detour before the restraints that use it.
func (d *Dataplane) writeRestraints() error {
	have := &d.restraints
	if have.until == 0 { // Restrain has not been called
		return nil
	}
	if err := d.readRestraints(); err != nil {
		return err
	}
	want := d.wantedRestraints()
	entries, detours := have.entries, have.detours
	have.entries = nil // to be read again if a step fails
	if err := d.writeTables(d.maps[bpf.OrchMapDetours], detours, want.detours); err != nil {
		return err
	}
	if err := put(d.maps[bpf.OrchMapRestraints], entries, want.entries); err != nil {
		return err
	}
	if err := del(d.maps[bpf.OrchMapRestraints], entries, want.entries); err != nil {
		return err
	}
	if err := deleteTables(d.maps[bpf.OrchMapDetours], gone(detours, want.detours)); err != nil {
		return err
	}
	if len(gone(want.unreachable, have.unreachable)) > 0 {
		d.requestSweep()
	}
	*have = want
	return nil
}

// readRestraints reads the kernel's restraints, unless they are known.
func (d *Dataplane) readRestraints() (err error) {
	r := &d.restraints
	if r.entries != nil {
		return nil
	}
	found, err := entries[uint32, bpf.OrchRestraint](d.maps[bpf.OrchMapRestraints])
	if err != nil {
		return err
	}
	r.entries, r.detours, r.candidates = found, make(map[uint32][]uint32), nil
	for _, e := range found {
		r.detours[e.Frontend] = nil
	}
	return nil
}

func (d *Dataplane) wantedRestraints() restraints {
	have := &d.restraints
	want := restraints{
		verdicts: have.verdicts, until: have.until, entries: make(map[uint32]bpf.OrchRestraint),
		detours: make(map[uint32][]uint32), candidates: make(map[uint32]string), unreachable: make(map[uint32]bool),
	}
	for key, verdicts := range have.verdicts {
		fe, exists := d.have.frontends[frontendKey(key)]
		if !exists {
			continue
		}
		candidates, ids := d.have.detourCandidates(fe.Id, verdicts)
		if len(candidates) == 0 { // the restrained backends are the last ones
			continue
		}
		want.candidates[fe.Id], want.detours[fe.Id] = fmt.Sprint(candidates, ids), have.detours[fe.Id]
		if want.candidates[fe.Id] != have.candidates[fe.Id] {
			want.detours[fe.Id] = table(candidates, ids)
		}
		for addr, v := range verdicts {
			id, exists := d.have.places[place{fe.Id, be32(addr)}]
			if !exists || v.Admit >= 1 {
				continue
			}
			want.entries[id] = bpf.OrchRestraint{Addr: be32(addr), Frontend: fe.Id, Admit: uint32(math.Ceil(v.Admit * admitAll)), Until: have.until}
			if v.State == loadbalancer.Unreachable {
				want.unreachable[id] = true
			}
		}
	}
	return want
}

// detourCandidates returns the backends of a frontend's detour, with their ids. A plan that is newer than the verdicts
// may have drained or removed some.
func (s *state) detourCandidates(frontend uint32, verdicts map[netip.Addr]loadbalancer.Verdict) (candidates []loadbalancer.Backend, ids []uint32) {
	heaviest := 0.0
	for _, v := range verdicts {
		heaviest = max(heaviest, v.Detour)
	}
	for _, addr := range slices.SortedFunc(maps.Keys(verdicts), netip.Addr.Compare) {
		id, exists := s.places[place{frontend, be32(addr)}]
		if !exists || verdicts[addr].Detour == 0 || s.backends[id].Flags&bpf.OrchBackendFlagsBACKEND_DRAINING != 0 || !s.reachable(be32(addr)) {
			continue
		}
		weight := math.Ceil(heaviestDetour * verdicts[addr].Detour / heaviest)
		candidates, ids = append(candidates, loadbalancer.Backend{Name: addr.String(), Weight: uint16(weight)}), append(ids, id)
	}
	return candidates, ids
}
