package ruleset

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

// Sets behave like their members, also at the end of IPv4 and the start of IPv6, which are neighbours in the order.
func TestAddresses(t *testing.T) {
	var universe []netip.Addr
	for i := range 32 {
		universe = append(universe, netip.AddrFrom4([4]byte{255, 255, 255, byte(224 + i)}), netip.AddrFrom16([16]byte{15: byte(i)}))
	}
	random := rand.New(rand.NewPCG(1, 2))
	some := func() (list []netip.Prefix) {
		for range random.IntN(6) {
			addr := universe[random.IntN(len(universe))]
			list = append(list, netip.PrefixFrom(addr, addr.BitLen()-random.IntN(6)))
		}
		return list
	}
	has := func(list []netip.Prefix, addr netip.Addr) bool {
		return slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(addr) })
	}
	for range 2000 {
		a, b := some(), some()
		x, y := addressesOf(a...), addressesOf(b...)
		or, and, without := x.or(y).prefixes(), x.and(y).prefixes(), x.without(y).prefixes()
		for _, addr := range universe {
			inA, inB := has(a, addr), has(b, addr)
			if has(or, addr) != (inA || inB) || has(and, addr) != (inA && inB) || has(without, addr) != (inA && !inB) {
				t.Fatalf("%s in %v and %v: or %v, and %v, without %v", addr, a, b, or, and, without)
			}
		}
	}
	if got := fmt.Sprint(allIPv6.or(allIPv4).prefixes()); got != "[0.0.0.0/0 ::/0]" {
		t.Errorf("all addresses: %s", got)
	}
}
