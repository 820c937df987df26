package httpproxy

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
)

// lists has the named lists of a plan. A list that is missing has no addresses.
type lists map[api.ListName]addrset.Set

// with returns the lists after a change: see wire.Change.Lists. It indexes only the changed lists.
func (l lists) with(changed map[api.ListName][]netip.Prefix) lists {
	if len(changed) == 0 {
		return l
	}
	next := make(lists, len(l)+len(changed))
	maps.Copy(next, l)
	for name, ranges := range changed {
		if len(ranges) == 0 {
			delete(next, name)
		} else {
			next[name] = addrset.Of(ranges)
		}
	}
	return next
}

// sources are the addresses in a rule. They have only the names of lists, so that a route outlasts a list's change.
type sources struct {
	ranges addrset.Set
	lists  []api.ListName
}

func sourcesOf(given api.Sources) sources { return sources{addrset.Of(given.Ranges()), given.Lists()} }

func (s *sources) contain(addr netip.Addr, all lists) bool {
	return s.ranges.Contains(addr) || slices.ContainsFunc(s.lists, func(name api.ListName) bool { return all[name].Contains(addr) })
}
