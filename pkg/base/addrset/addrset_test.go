package addrset

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

// randomRange returns a range of either family, among few enough addresses that many ranges overlap.
func randomRange(random *rand.Rand) netip.Prefix {
	addr := netip.AddrFrom4([4]byte{198, 51, byte(random.IntN(4)), byte(random.IntN(256))})
	if random.IntN(2) == 0 {
		addr = netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 14: byte(random.IntN(4)), 15: byte(random.IntN(256))})
	}
	return netip.PrefixFrom(addr, addr.BitLen()-random.IntN(9))
}

func TestSetAgreesWithALinearSearch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for size := range 60 {
		ranges := []netip.Prefix{{}}
		for range size {
			ranges = append(ranges, randomRange(random))
		}
		given := slices.Clone(ranges)
		set := Of(ranges)
		if !slices.Equal(ranges, given) {
			t.Fatal("Of has changed its argument")
		}
		for range 200 {
			r := randomRange(random)
			covers := func(o netip.Prefix) bool { return o.Overlaps(r) && o.Bits() <= r.Bits() }
			contains := func(o netip.Prefix) bool { return o.Contains(r.Addr()) }
			got := [3]bool{set.Contains(r.Addr()), set.Covers(r), set.Overlaps(r)}
			want := [3]bool{slices.ContainsFunc(ranges, contains), slices.ContainsFunc(ranges, covers), slices.ContainsFunc(ranges, r.Overlaps)}
			if got != want {
				t.Fatalf("%v contains, covers and overlaps %v: %v, want %v", ranges, r, got, want)
			}
		}
	}
}

func TestFamiliesStayApart(t *testing.T) {
	four, six := netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")
	if Of([]netip.Prefix{four}).Overlaps(six) || Of([]netip.Prefix{six}).Overlaps(four) || Of([]netip.Prefix{four, six}).Contains(netip.Addr{}) {
		t.Error("a set has an address of the other family, or the invalid one")
	}
}

func hasAddr(ranges []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(addr) })
}

func TestCutFromLeavesAllOtherAddresses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	addr := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}) }
	some := func() (ranges []netip.Prefix) {
		for range random.IntN(8) {
			ranges = append(ranges, netip.PrefixFrom(addr(random.IntN(512)), 23+random.IntN(10)).Masked())
		}
		return ranges
	}
	for range 500 {
		whole, holes := some(), some()
		rest := Of(holes).CutFrom(whole)
		for i := range 512 {
			if a := addr(i); hasAddr(rest, a) != (hasAddr(whole, a) && !hasAddr(holes, a)) {
				t.Fatalf("%v without %v is %v, which is wrong for %v", whole, holes, rest, a)
			}
		}
	}
}
