package netdev

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The routes to tasks are in the main table. A VPN with a table of its own, such as Tailscale with an exit node,
// is asked first, and would take the replies to tasks. So a rule before it looks for these routes alone.
//
// Only a node that has other tables gets the rule: the first rule makes every lookup of a route slower.

// sparedProtocol marks our rules and unreachable routes. systemd-networkd deletes those of all other protocols
// whenever it configures a device.
const sparedProtocol = unix.RTPROT_KERNEL

// singleAddrsOnly returns the suppress_prefixlength with which a rule ignores all routes but those to single addresses.
func singleAddrsOnly(pool netip.Prefix) int { return pool.Addr().BitLen() - 1 }

// isTaskRule knows our rules by their form, because earlier versions gave them another protocol.
func isTaskRule(r netlink.Rule) bool {
	return r.Dst != nil && r.Table == unix.RT_TABLE_MAIN && r.SuppressPrefixlen == singleAddrsOnly(prefixOf(r.Dst))
}

// taskRule returns the rule for a pool.
func taskRule(pool netip.Prefix, priority int, protocol uint8) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Protocol, rule.Priority = protocol, priority
	rule.Table, rule.SuppressPrefixlen = unix.RT_TABLE_MAIN, singleAddrsOnly(pool)
	rule.Dst = &net.IPNet{IP: pool.Addr().AsSlice(), Mask: net.CIDRMask(pool.Bits(), pool.Addr().BitLen())}
	return rule
}

// usesOwnTable reports whether a rule leads to another table than the kernel's three.
func usesOwnTable(r netlink.Rule) bool {
	return !slices.Contains([]int{unix.RT_TABLE_UNSPEC, unix.RT_TABLE_LOCAL, unix.RT_TABLE_MAIN, unix.RT_TABLE_DEFAULT}, r.Table)
}

// placeTaskRules keeps the rules just before the first rule for another table. A program that names no priority
// gets the first place.
func (l *Links) placeTaskRules() error {
	return errors.Join(placeTaskRule(unix.AF_INET, l.cfg.Pool), placeTaskRule(unix.AF_INET6, l.cfg.Pool6))
}

func removeTaskRules() error {
	return errors.Join(placeTaskRule(unix.AF_INET, netip.Prefix{}), placeTaskRule(unix.AF_INET6, netip.Prefix{}))
}

// placeTaskRule only removes the rule if the pool is invalid.
func placeTaskRule(family int, pool netip.Prefix) error {
	rules, err := dump(func() ([]netlink.Rule, error) { return netlink.RuleList(family) }) // by priority
	if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil // the kernel has no rules for this family
	} else if err != nil {
		return fmt.Errorf("list routing rules: %w", err)
	}
	first := slices.IndexFunc(rules, usesOwnTable)
	stale := slices.DeleteFunc(slices.Clone(rules), func(r netlink.Rule) bool { return !isTaskRule(r) })
	if first >= 0 && pool.IsValid() {
		priority := max(0, rules[first].Priority-1)
		if err := netlink.RuleAdd(taskRule(pool, priority, sparedProtocol)); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add the routing rule for %s: %w", pool, err)
		}
		stale = slices.DeleteFunc(stale, func(r netlink.Rule) bool {
			return r.Priority == priority && prefixOf(r.Dst) == pool && r.Protocol == sparedProtocol
		})
	}
	for _, r := range stale {
		if err := netlink.RuleDel(taskRule(prefixOf(r.Dst), r.Priority, r.Protocol)); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete the routing rule for %s: %w", r.Dst, err)
		}
	}
	return nil
}
