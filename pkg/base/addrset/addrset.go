// Package addrset looks up addresses in large sets of ranges. A lookup is a binary search, and allocates nothing.
package addrset

import (
	"cmp"
	"net/netip"
	"slices"
)

// Set has ranges that are sorted and do not overlap. The zero value is empty.
type Set []netip.Prefix

// Of returns the set of all these ranges. It ignores invalid ones, and changes none of the lists.
func Of(lists ...[]netip.Prefix) Set {
	all := slices.DeleteFunc(slices.Concat(lists...), func(r netip.Prefix) bool { return !r.IsValid() })
	for i := range all {
		all[i] = all[i].Masked()
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	set := all[:0]
	for _, r := range all {
		if len(set) == 0 || !set[len(set)-1].Contains(r.Addr()) { // of two ranges that overlap, the first has the other
			set = append(set, r)
		}
	}
	return set
}

// Contains reports whether a range has the address. As in package netip, an address with a zone is in no range.
func (s Set) Contains(addr netip.Addr) bool {
	at := s.startingUpTo(addr)
	return at > 0 && s[at-1].Contains(addr)
}

// Covers reports whether one range of the set has all of r.
func (s Set) Covers(r netip.Prefix) bool {
	at := s.startingUpTo(r.Addr())
	return at > 0 && s[at-1].Contains(r.Addr()) && s[at-1].Bits() <= r.Bits()
}

// Overlaps reports whether the set has an address of r.
func (s Set) Overlaps(r netip.Prefix) bool {
	_, found := s.Overlap(r)
	return found
}

// Overlap returns the set's first range that has an address of r.
func (s Set) Overlap(r netip.Prefix) (netip.Prefix, bool) {
	at := s.startingUpTo(r.Addr())
	for _, near := range s[max(at-1, 0):min(at+1, len(s))] {
		if near.Overlaps(r) {
			return near, true
		}
	}
	return netip.Prefix{}, false
}

// CutFrom returns masked ranges without the set's addresses. A range that has some of them is split.
func (s Set) CutFrom(ranges []netip.Prefix) []netip.Prefix {
	rest := make([]netip.Prefix, 0, len(ranges))
	for _, r := range ranges {
		rest = s.appendRest(rest, r)
	}
	return rest
}

func (s Set) appendRest(rest []netip.Prefix, r netip.Prefix) []netip.Prefix {
	switch {
	case !s.Overlaps(r):
		return append(rest, r)
	case s.Covers(r):
		return rest
	}
	bytes := r.Addr().AsSlice()
	bytes[r.Bits()/8] |= 0x80 >> (r.Bits() % 8)
	middle, _ := netip.AddrFromSlice(bytes)
	rest = s.appendRest(rest, netip.PrefixFrom(r.Addr(), r.Bits()+1))
	return s.appendRest(rest, netip.PrefixFrom(middle, r.Bits()+1))
}

// startingUpTo counts the ranges whose first address is not above addr.
func (s Set) startingUpTo(addr netip.Addr) int {
	at, found := slices.BinarySearchFunc(s, addr, func(r netip.Prefix, addr netip.Addr) int { return r.Addr().Compare(addr) })
	if found {
		at++
	}
	return at
}
