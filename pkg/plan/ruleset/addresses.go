package ruleset

import (
	"net/netip"
	"slices"
	"strings"
)

// span has the addresses from first to last, which are of one family.
type span struct{ first, last netip.Addr }

// addresses is a set: its spans are sorted, and neither overlap nor touch. No method changes it.
type addresses []span

var (
	allIPv4 = addressesOf(netip.MustParsePrefix("0.0.0.0/0"))
	allIPv6 = addressesOf(netip.MustParsePrefix("::/0"))
)

func addressesOf(prefixes ...netip.Prefix) addresses {
	spans := make([]span, len(prefixes))
	for i, p := range prefixes {
		spans[i] = spanOf(p)
	}
	return merged(spans)
}

func spanOf(p netip.Prefix) span {
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return span{p.Masked().Addr(), last}
}

// parseSpan reads an address, a prefix, or two addresses with a dash.
func parseSpan(text string) (span, bool) {
	if p, err := netip.ParsePrefix(text); err == nil {
		return spanOf(p), true
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := netip.ParseAddr(from)
	last, errLast := netip.ParseAddr(to)
	return span{first, last}, errFirst == nil && errLast == nil && first.Is4() == last.Is4() && !last.Less(first)
}

// merged sorts the spans in place, and returns them as a set.
func merged(spans []span) (set addresses) {
	slices.SortFunc(spans, func(a, b span) int { return a.first.Compare(b.first) })
	for _, s := range spans {
		end := len(set) - 1
		if end < 0 || set[end].last.Less(s.first) && set[end].last.Next() != s.first {
			set = append(set, s)
		} else if set[end].last.Less(s.last) {
			set[end].last = s.last
		}
	}
	return set
}

func (a addresses) or(b addresses) addresses { return merged(slices.Concat(a, b)) }

func (a addresses) and(b addresses) addresses { return a.without(a.without(b)) }

func (a addresses) without(b addresses) (rest addresses) {
	for _, s := range a {
		at, _ := slices.BinarySearchFunc(b, s.first, func(o span, first netip.Addr) int { return o.last.Compare(first) })
		covered := false
		for ; !covered && at < len(b) && !s.last.Less(b[at].first); at++ {
			if s.first.Less(b[at].first) {
				rest = append(rest, span{s.first, b[at].first.Prev()})
			}
			s.first, covered = b[at].last.Next(), !b[at].last.Less(s.last)
		}
		if !covered {
			rest = append(rest, s)
		}
	}
	return rest
}

func (a addresses) overlaps(b addresses) bool { return len(a.and(b)) > 0 }

// prefixes returns the fewest prefixes with exactly these addresses.
func (a addresses) prefixes() (list []netip.Prefix) {
	for _, s := range a {
		for first := s.first; first.IsValid() && !s.last.Less(first); {
			p := netip.PrefixFrom(first, first.BitLen())
			for p.Bits() > 0 {
				wider := netip.PrefixFrom(first, p.Bits()-1)
				if whole := spanOf(wider); whole.first != first || s.last.Less(whole.last) {
					break
				}
				p = wider
			}
			list, first = append(list, p), spanOf(p).last.Next()
		}
	}
	return list
}
