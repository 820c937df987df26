package dataplane

import (
	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/loadbalancer"
)

// admitted is admitted of table.h.
func (v *view) admitted(id uint32) uint32 {
	var r bpf.OrchRestraint
	if v.maps[bpf.OrchMapRestraints].Lookup(id, &r) != nil || idleTicks(v.clock.now, r.Until) > 0 || r.Addr != v.backends[id].Addr {
		return admitAll
	}
	return r.Admit
}

// pickBackend is pick_backend of table.h, for the first packet of a flow. The table must have places.
func (v *view) pickBackend(frontend uint32, table []uint32, hash uint32) (id uint32, err error) {
	id = table[loadbalancer.Place(hash, uint32(len(table)))]
	if hash>>24 < v.admitted(id) {
		return id, nil
	}
	detour, err := readTable(v.maps[bpf.OrchMapDetours], frontend)
	if len(detour) == 0 {
		return id, err
	}
	return detour[loadbalancer.Place(uint32(uint64(hash)*0x9e3779b97f4a7c15>>32), uint32(len(detour)))], nil
}

// shares returns the part of a frontend's new flows that each backend gets, by id.
func (v *view) shares(frontend uint32) (map[uint32]float64, error) {
	table, err := v.table(frontend)
	if err != nil {
		return nil, err
	}
	shares, turnedAway := loadbalancer.Shares(table), 0.0
	for id, share := range shares {
		shares[id] = share * float64(v.admitted(id)) / admitAll
		turnedAway += share - shares[id]
	}
	if turnedAway == 0 {
		return shares, nil
	}
	detour, err := readTable(v.maps[bpf.OrchMapDetours], frontend)
	for id, share := range loadbalancer.Shares(detour) {
		shares[id] += share * turnedAway
	}
	return shares, err
}
