package netdev

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// engineZone is the Docker Engine's zone of firewalld. It accepts all packets.
const engineZone = "docker"

// openZone adds the tasks' devices to the engine's zone, until firewalld reloads its rules. If the user
// has put the devices into a zone, they stay there. Errors are ignored, because `orch doctor` tests the
// result.
func (l *Links) openZone() (changed bool) {
	z := readZones()
	changed = z.hasEngine && z.of(namesTaskDevices) == "" && changeZone("--add-interface="+anyTaskDevice)
	for _, s := range l.sides() {
		changed = z.setSource(s.pool, z.shadows(s.pool)) || changed
	}
	return changed
}

func (l *Links) closeZone() {
	z := readZones()
	if z.of(namesTaskDevices) == engineZone {
		changeZone("--remove-interface=" + anyTaskDevice)
	}
	for _, s := range l.sides() {
		z.setSource(s.pool, false)
	}
}

// setSource adds a pool to the engine's zone, or takes it out. Versions up to 0.3 always put it there.
// That also lets other machines with an address of the pool pass the firewall.
func (z zones) setSource(pool netip.Prefix, wanted bool) (changed bool) {
	switch zone := z.of(namesPrefix(pool)); {
	case wanted && zone == "" && z.hasEngine:
		return changeZone("--add-source=" + pool.String())
	case !wanted && zone == engineZone:
		return changeZone("--remove-source=" + pool.String())
	}
	return false
}

// shadows reports whether a zone that may refuse packets has a source that is wider than the pool.
// firewalld prefers any source to a device, so only the pool as a source keeps tasks out of that zone.
func (z zones) shadows(pool netip.Prefix) bool {
	for bits := 1; bits < pool.Bits(); bits++ {
		if zone := z.of(namesPrefix(netip.PrefixFrom(pool.Addr(), bits))); zone != "" && zone != "trusted" && zone != engineZone {
			return true
		}
	}
	return false
}

// PoolZone returns the zone of firewalld that has the IPv4 pool as a source, or "".
func (l *Links) PoolZone() string { return readZones().of(namesPrefix(l.cfg.Pool)) }

// changeZone changes the engine's zone. It has a time limit, because firewalld may hang. The limit includes the
// start of firewall-cmd, a Python program that needs many seconds on a slow machine.
func changeZone(change string) (done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return exec.CommandContext(ctx, "firewall-cmd", "--zone="+engineZone, change).Run() == nil
}

// zones is read from firewalld's rules, because its program is slow. It is empty without firewalld.
type zones struct {
	hasEngine bool
	rules     []*nftables.Rule // choose the zone of an incoming packet
}

// zoneChain begins the name of a zone's chain.
const zoneChain = "filter_IN_"

func readZones() (z zones) {
	conn := new(nftables.Conn)
	chains, err := conn.ListChainsOfTableFamily(nftables.TableFamilyINet)
	if err != nil {
		return z
	}
	for _, c := range chains {
		if c.Table.Name != "firewalld" {
			continue
		}
		z.hasEngine = z.hasEngine || c.Name == zoneChain+engineZone
		if strings.HasPrefix(c.Name, "filter_INPUT_") { // ZONES, or POLICIES since firewalld 2.0
			rules, _ := conn.GetRules(c.Table, c) // firewalld may be reloading; the next repair reads them
			z.rules = append(z.rules, rules...)
		}
	}
	return z
}

// of returns the zone of the first rule that matches, or "".
func (z zones) of(matches func(rule []expr.Any) bool) string {
	for _, r := range z.rules {
		for _, e := range r.Exprs {
			if v, ok := e.(*expr.Verdict); ok && matches(r.Exprs) {
				if zone, ok := strings.CutPrefix(v.Chain, zoneChain); ok && !strings.HasPrefix(zone, "policy_") {
					return zone
				}
			}
		}
	}
	return ""
}

func namesTaskDevices(rule []expr.Any) bool {
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		cmp, ok := e.(*expr.Cmp)
		return ok && string(cmp.Data) == devicePrefix
	})
}

// namesPrefix matches rules that compare an address with exactly this prefix. A rule either masks the
// address, or compares only its first bytes.
func namesPrefix(prefix netip.Prefix) func(rule []expr.Any) bool {
	return func(rule []expr.Any) bool {
		bits := 0 // of the mask
		for _, e := range rule {
			switch e := e.(type) {
			case *expr.Payload:
				bits = 8 * int(e.Len)
			case *expr.Bitwise:
				bits, _ = net.IPMask(e.Mask).Size()
			case *expr.Cmp:
				if bits == prefix.Bits() && bytes.HasPrefix(prefix.Masked().Addr().AsSlice(), e.Data) {
					return true
				}
			}
		}
		return false
	}
}
