package dataplane

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/orch-dev/orch/bpf"
)

// networkSets has the distinct sets of networks by name. The name is a digest, so it is the
// same after a restart.
type networkSets map[uint64][]uint32

// add returns the name of a set. The empty set is 0.
func (n networkSets) add(networks []uint32) uint64 {
	if len(networks) == 0 {
		return 0
	}
	text := make([]byte, 0, 64)
	for _, id := range networks {
		text = binary.BigEndian.AppendUint32(text, id)
	}
	digest := sha256.Sum256(text)
	name := binary.BigEndian.Uint64(digest[:])
	n[name] = networks
	return name
}

// pairs returns the pairs of different sets with a common network. The first set of a pair
// must have a task on this node, because only those tasks ask. Without that condition, a
// network that all stacks share would make a pair of every two stacks.
func (n networkSets) pairs(here map[uint64]bool) map[bpf.OrchNetPair]uint32 {
	pairs := make(map[bpf.OrchNetPair]uint32)
	for a := range here {
		for b, bs := range n {
			if a != b && slices.ContainsFunc(n[a], func(id uint32) bool { return slices.Contains(bs, id) }) {
				pairs[bpf.OrchNetPair{A: a, B: b}] = 1
			}
		}
	}
	return pairs
}

// transitional returns the pairs that are needed while the maps change from one state to
// another, entry by entry: meanwhile some tasks have their old networks, and others their new
// ones. It returns nil if no set is removed.
func transitional(have, want *state) map[bpf.OrchNetPair]uint32 {
	sets, here := maps.Clone(want.sets), maps.Clone(want.here)
	maps.Copy(sets, have.sets)
	maps.Copy(here, have.here)
	if len(sets) == len(want.sets) && len(here) == len(want.here) {
		return nil
	}
	return sets.pairs(here)
}
