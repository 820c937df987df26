package dataplane

import (
	"maps"

	"github.com/orch-dev/orch/pkg/api"
)

// Adding new entries before old ones are deleted needs room for both. A node that was off
// while everything was replaced may lack that room. Then the old entries go first.

// needsRoom reports whether the maps are too small for both states.
func (d *Dataplane) needsRoom(have, want *state) bool {
	otherRules := have.rules.besideRanges() + want.rules.besideRanges()
	if exceed(have.endpoints, want.endpoints, int(d.cfg.MaxEndpoints)) || exceed(have.members, want.members, int(d.cfg.MaxMembers)) ||
		exceed(have.pairs, want.pairs, api.MaxNetworkPairs) || exceed(have.rules.callers, want.rules.callers, api.MaxCallers) ||
		exceed(have.rules.ranges, want.rules.ranges, api.MaxRuleEntries-otherRules) {
		return true
	}
	for id := range want.backends {
		if id >= d.cfg.MaxBackends {
			return true
		}
	}
	for _, f := range want.frontends {
		if f.Id >= d.cfg.MaxFrontends {
			return true
		}
	}
	return false
}

// besideRanges counts the entries of the trie that makeRoom leaves alone.
func (s *ruleState) besideRanges() int {
	return len(s.ports) + len(s.roots) + len(s.blocks.ranges) + s.named.size()
}

// exceed reports whether two sets of entries together have more keys than a map has room for.
func exceed[K comparable, V any](have, want map[K]V, room int) bool {
	return len(have)+len(want) > room && len(want)+len(gone(have, want)) > room
}

// makeRoom deletes the entries that are not wanted, and returns the rest.
func (d *Dataplane) makeRoom(have, want *state) (*state, error) {
	rest := have.common(want)
	return rest, d.remove(have, rest)
}

// common returns the part of a state that is wanted, too. A frontend that loses a backend
// also loses its table, because the backend's id may go to another frontend.
func (s *state) common(want *state) *state {
	rest := *s
	rest.tunnels, rest.sealed = want.tunnels, want.sealed
	rest.endpoints, rest.frontends = both(s.endpoints, want.endpoints), both(s.frontends, want.frontends)
	rest.members, rest.pairs = both(s.members, want.members), both(s.pairs, want.pairs)
	rest.rules.callers, rest.rules.ranges = both(s.rules.callers, want.rules.callers), both(s.rules.ranges, want.rules.ranges)
	rest.backends, rest.tables = maps.Clone(s.backends), make(map[uint32][]uint32)
	for _, f := range rest.frontends {
		rest.tables[f.Id] = s.tables[f.Id]
	}
	for id, b := range s.backends {
		if w := want.backends[id]; w.Addr != b.Addr || w.Frontend != b.Frontend {
			delete(rest.backends, id)
			delete(rest.tables, b.Frontend)
		}
	}
	rest.places = placesOf(rest.backends)
	return &rest
}

// both returns the entries of a whose keys are in b, too.
func both[K comparable, V any](a, b map[K]V) map[K]V {
	kept := maps.Clone(a)
	maps.DeleteFunc(kept, func(k K, _ V) bool { _, ok := b[k]; return !ok })
	return kept
}
