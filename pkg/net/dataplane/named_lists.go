package dataplane

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// A named list is in the trie once, and rules refer to it: see list_kind of types.h. A list changes in place. Its new
// ranges come before the old ones go, so it always has the addresses of both versions, and none that both lack.

// ruleException is RULE_EXCEPTION of types.h.
const ruleException = 1

// internetList is the named list of api.Internet. It is small, so its entries are among ruleState.ranges.
var internetList = listID("internet")

func namedListID(name api.ListName) uint64 { return listID("named", string(name)) }

// namedLists has the sorted ranges of lists, by id. It shares them with the plan, so that a list needs no further
// memory, and an unchanged one no time.
type namedLists map[uint64][]netip.Prefix

func wantedLists(plan map[api.ListName][]netip.Prefix, have namedLists) namedLists {
	want := make(namedLists, len(plan))
	for name, ranges := range plan {
		id := namedListID(name)
		if !sameRanges(ranges, have[id]) && !slices.IsSortedFunc(ranges, netip.Prefix.Compare) {
			ranges = slices.SortedFunc(slices.Values(ranges), netip.Prefix.Compare)
		}
		want[id] = ranges
	}
	return want
}

func sameRanges(a, b []netip.Prefix) bool {
	sharesMemory := len(a) > 0 && len(a) == len(b) && &a[0] == &b[0]
	return sharesMemory || slices.Equal(a, b)
}

func (l namedLists) equal(other namedLists) bool { return maps.EqualFunc(l, other, sameRanges) }

func (l namedLists) size() (ranges int) {
	for _, list := range l {
		ranges += len(list)
	}
	return ranges
}

// without yields the keys of the ranges that other lacks.
func (l namedLists) without(other namedLists) iter.Seq[bpf.OrchRuleKey] {
	return func(yield func(bpf.OrchRuleKey) bool) {
		for id, ranges := range l {
			rest := other[id]
			if sameRanges(ranges, rest) {
				continue
			}
			for _, r := range ranges {
				for len(rest) > 0 && rest[0].Compare(r) < 0 {
					rest = rest[1:]
				}
				if known := len(rest) > 0 && rest[0] == r; !known && !yield(ruleKey(bpf.OrchListKindLIST_NAMED, id, r)) {
					return
				}
			}
		}
	}
}

func putNamed(trie *ebpf.Map, have, want namedLists) error {
	for key := range want.without(have) {
		if err := trie.Put(&key, &bpf.OrchRule{Bits: key.Bits}); err != nil {
			return fmt.Errorf("update %s: %w", trie, err)
		}
	}
	return nil
}

func deleteNamed(trie *ebpf.Map, have, want namedLists) error {
	return deleteKeys(trie, slices.Collect(have.without(want)))
}

// rangeOf returns the range of a result of ruleKey.
func rangeOf(key bpf.OrchRuleKey) netip.Prefix {
	addr := addrOf(key.Addr.W[0])
	if key.V6 != 0 {
		addr = netip.AddrFrom16(addrOf6(key.Addr).As16())
	}
	return netip.PrefixFrom(addr, int(key.Bits-ruleHeadBits))
}

// placePrefix has the place of a reference in the form of an address: see referred_list of rules.h.
func placePrefix(place int) netip.Prefix { return portPrefix(0, place, 32) }

func (s *ruleState) addInternet(internet api.Internet) {
	for _, r := range internet.Ranges {
		s.ranges.add(bpf.OrchListKindLIST_NAMED, internetList, r, 0)
	}
	for _, r := range internet.Except {
		s.ranges.add(bpf.OrchListKindLIST_NAMED, internetList, r, ruleException)
	}
}

// addClients adds the ranges of a rule and its references to lists, and returns their id. The id depends on all
// of them, so a changed rule takes effect in one step.
func (s *ruleState) addClients(clients api.Sources) uint64 {
	id, added := s.clients[clients]
	if added {
		return id
	}
	id = listID(string(clients))
	s.clients[clients] = id
	for _, r := range clients.Ranges() {
		s.ranges.add(bpf.OrchListKindLIST_ALLOW, id, r, 0)
	}
	for place, name := range clients.Lists() {
		s.ranges.add(bpf.OrchListKindLIST_INCLUDES, id, placePrefix(place), namedListID(name))
	}
	return id
}

// addIncludes adds the named lists of a caller with their ports: see includes_destination of reach.h.
func (s *ruleState) addIncludes(caller uint64, reach *api.PlanReach) {
	ports := make(map[uint64][]api.PortRange) // by named list
	for name, list := range reach.Lists {
		ports[namedListID(name)] = list
	}
	if len(reach.Internet) > 0 {
		ports[internetList] = reach.Internet
	}
	if len(ports) == 0 {
		return
	}
	includes := listID("includes", fmt.Sprint(ports)) // fmt sorts a map
	for place, named := range api.SortedKeys(ports) {
		s.ranges.add(bpf.OrchListKindLIST_INCLUDES, includes, placePrefix(place), named)
		for _, p := range ports[named] {
			s.ports.addPorts(includes^named, p)
		}
	}
	s.roots.add(bpf.OrchListKindLIST_CALLS, caller, placePrefix(0), includes)
}
