package dataplane

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
)

// The counters of low ids are in per-CPU arrays. The programs create those of higher ids in hash maps: see stats.h.

// moreCounters has the hash map of each array.
var moreCounters = map[string]string{
	bpf.OrchMapFrontendStats: bpf.OrchMapMoreFrontendStats,
	bpf.OrchMapBackendStats:  bpf.OrchMapMoreBackendStats,
	bpf.OrchMapHandshakes:    bpf.OrchMapMoreHandshakes,
	bpf.OrchMapReplyStats:    bpf.OrchMapMoreReplyStats,
}

// readCounter reads the value that each CPU has for an id. It may return none if nothing was counted.
func readCounter[V any](maps map[string]*ebpf.Map, name string, id uint32) ([]V, error) {
	low := maps[name]
	if id < low.MaxEntries() {
		return perCPU[V](low, id)
	}
	values, err := perCPU[V](maps[moreCounters[name]], id)
	if errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil, nil
	}
	return values, err
}

func sumStats(maps map[string]*ebpf.Map, name string, id uint32) (sum bpf.OrchStats, err error) {
	values, err := readCounter[bpf.OrchStats](maps, name, id)
	for _, s := range values {
		sum = plus(sum, s)
	}
	return sum, err
}

// clearStats sets a counter to zero.
func clearStats[V any](maps map[string]*ebpf.Map, name string, id uint32) error {
	low := maps[name]
	if id >= low.MaxEntries() {
		return deleteKeys(maps[moreCounters[name]], []uint32{id})
	}
	cpus, err := ebpf.PossibleCPU()
	if err != nil {
		return err
	}
	if err := low.Put(id, make([]V, cpus)); err != nil {
		return fmt.Errorf("clear %s: %w", name, err)
	}
	return nil
}

// clearReplies prepares the slots of the tasks that have gone for the next tasks.
func (d *Dataplane) clearReplies(have, want *state) error {
	for addr, e := range have.endpoints {
		if e.Slot == 0 || want.endpoints[addr].Slot == e.Slot {
			continue
		}
		if err := clearStats[bpf.OrchCounter](d.maps, bpf.OrchMapReplyStats, e.Slot); err != nil {
			return err
		}
	}
	return nil
}
