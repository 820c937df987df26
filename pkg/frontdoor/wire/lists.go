package wire

import (
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
)

type lists = map[api.ListName][]netip.Prefix

// changedLists returns Change.Lists.
func changedLists(from, to lists) lists {
	changed := make(lists)
	for name, ranges := range to {
		if !sameList(from[name], ranges) {
			changed[name] = ranges
		}
	}
	for name := range from {
		if _, stays := to[name]; !stays {
			changed[name] = nil
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return changed
}

// withLists returns the lists after a change.
func withLists(last, changed lists) lists {
	if len(changed) == 0 {
		return last
	}
	next := make(lists, len(last)+len(changed))
	for _, all := range []lists{last, changed} {
		for name, ranges := range all {
			if next[name] = ranges; len(ranges) == 0 {
				delete(next, name)
			}
		}
	}
	return next
}
