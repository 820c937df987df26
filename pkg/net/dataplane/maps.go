package dataplane

import (
	"errors"
	"fmt"
	"maps"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
)

// gone returns the keys that only have has.
func gone[K comparable, V any](have, want map[K]V) []K {
	var keys []K
	for k := range have {
		if _, ok := want[k]; !ok {
			keys = append(keys, k)
		}
	}
	return keys
}

// put writes the new and changed entries in one batch.
func put[K, V comparable](m *ebpf.Map, have, want map[K]V) error {
	var keys []K
	var values []V
	for k, v := range want {
		if old, ok := have[k]; !ok || old != v {
			keys, values = append(keys, k), append(values, v)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	if _, err := m.BatchUpdate(keys, values, nil); err != nil {
		return fmt.Errorf("update %s: %w", m, err)
	}
	return nil
}

// del deletes the entries that are not wanted.
func del[K, V comparable](m *ebpf.Map, have, want map[K]V) error {
	return deleteKeys(m, gone(have, want))
}

func deleteKeys[K any](m *ebpf.Map, keys []K) error {
	for _, k := range keys {
		if err := m.Delete(k); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return fmt.Errorf("delete from %s: %w", m, err)
		}
	}
	return nil
}

// each calls visit for all entries of a map.
func each[K comparable, V any](m *ebpf.Map, visit func(K, V)) error {
	_, err := finish([]pass{passOver(m, func(k K, v V) (ended bool) {
		visit(k, v)
		return false
	})})
	return err
}

// entries reads a whole map.
func entries[K comparable, V any](m *ebpf.Map) (map[K]V, error) {
	all := make(map[K]V)
	err := each(m, func(k K, v V) { all[k] = v })
	return all, err
}

// read reads the state from the maps.
func (d *Dataplane) read() (*state, error) {
	s := &state{tables: make(map[uint32][]uint32)}
	var errs [9]error
	errs[0] = d.maps[bpf.OrchMapNodeConfig].Lookup(uint32(0), &s.node)
	s.members, errs[1] = entries[uint32, bpf.OrchMemberFlags](d.maps[bpf.OrchMapMembers])
	s.endpoints, errs[2] = entries[uint32, bpf.OrchEndpoint](d.maps[bpf.OrchMapEndpoints])
	s.pairs, errs[3] = entries[bpf.OrchNetPair, uint32](d.maps[bpf.OrchMapNetPairs])
	v4, err := entries[bpf.OrchFrontendKey, bpf.OrchFrontend](d.maps[bpf.OrchMapFrontends])
	errs[4] = err
	s.frontends, errs[5] = entries[bpf.OrchFrontend6Key, bpf.OrchFrontend](d.maps[bpf.OrchMapFrontends6])
	s.backends, errs[6] = entries[uint32, bpf.OrchBackend](d.maps[bpf.OrchMapBackends])
	s.rules, errs[7] = d.readRules()
	s.floating, errs[8] = entries[bpf.OrchAddr6, uint32](d.maps[bpf.OrchMapFloating])
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	for k, f := range v4 {
		s.frontends[bpf.OrchFrontend6Key{K: k}] = f
	}
	maps.DeleteFunc(s.backends, func(_ uint32, b bpf.OrchBackend) bool { return b == bpf.OrchBackend{} })
	s.places = placesOf(s.backends)
	// If a daemon was killed after it had deleted a frontend, the table is still there.
	// The next frontend gets the id and replaces the table.
	for _, f := range s.frontends {
		s.tables[f.Id] = nil
	}
	return s, nil
}
