package dataplane

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// ruleHeadBits is RULE_HEAD_BITS of types.h.
const ruleHeadBits = 96

// mostSingleBlocks is the size of the map blocked. Further addresses go into the trie.
const mostSingleBlocks = 1 << 17

// lists is a part of the trie rules.
type lists map[bpf.OrchRuleKey]bpf.OrchRule

// ruleState is the content of the maps with the users' rules.
type ruleState struct {
	named   namedLists
	ports   lists
	ranges  lists // they refer to named and to ports
	roots   lists // LIST_EXEMPT and LIST_CALLS, which refer to ranges
	guards  map[uint32]bpf.OrchGuard
	callers map[uint32]bpf.OrchCaller
	blocks  *blockState // shared by the states that have the same blocks

	// The following fields are unset in a state that was read from the kernel.

	reaches      []*api.PlanReach
	trustedLists []api.ListName
	clients      map[api.Sources]uint64 // the results of addClients
}

type blockState struct {
	from   []netip.Prefix // nil in a state that was read from the kernel
	single map[bpf.OrchAddr6]uint32
	ranges lists
}

func newRuleState() ruleState {
	return ruleState{
		named: namedLists{}, ports: lists{}, ranges: lists{}, roots: lists{}, clients: map[api.Sources]uint64{},
		guards: map[uint32]bpf.OrchGuard{}, callers: map[uint32]bpf.OrchCaller{},
		blocks: &blockState{single: map[bpf.OrchAddr6]uint32{}, ranges: lists{}},
	}
}

// listID is a digest, so that it is the same after a restart, and no user can aim at another's list.
func listID(parts ...string) uint64 {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return binary.BigEndian.Uint64(sum[:]) | 1 // 0 stands for no list
}

// ruleKey is ask_for of rules.h.
func ruleKey(kind bpf.OrchListKind, list uint64, r netip.Prefix) bpf.OrchRuleKey {
	key := bpf.OrchRuleKey{Bits: uint32(ruleHeadBits + r.Bits()), Kind: uint16(kind), List: list}
	if r.Addr().Is4() {
		key.Addr.W[0] = be32(r.Addr())
	} else {
		key.V6, key.Addr = 1, addr6(r.Addr())
	}
	return key
}

func (l lists) add(kind bpf.OrchListKind, list uint64, r netip.Prefix, ports uint64) {
	key := ruleKey(kind, list, r.Masked())
	l[key] = bpf.OrchRule{Ports: ports, Bits: key.Bits}
}

// portPrefix has a protocol and a port in the form of an address: see lists_port of reach.h.
func portPrefix(protocol uint8, port, length int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{0, protocol, byte(port >> 8), byte(port)}), length)
}

// addPorts adds a range of ports as the fewest aligned blocks.
func (l lists) addPorts(list uint64, p api.PortRange) {
	switch p.Protocol {
	case api.Lookup:
	case "":
		l.add(bpf.OrchListKindLIST_PORTS, list, portPrefix(0, 0, 0), 0)
	case api.ICMP:
		l.add(bpf.OrchListKindLIST_PORTS, list, portPrefix(unix.IPPROTO_ICMP, 0, 16), 0)
	default:
		for port := int(p.First); port <= int(p.Last); {
			free := min(bits.TrailingZeros16(uint16(port)), bits.Len(uint(int(p.Last)-port+1))-1)
			l.add(bpf.OrchListKindLIST_PORTS, list, portPrefix(protocolNumber(p.Protocol), port, 32-free), 0)
			port += 1 << free
		}
	}
}

// wantedRules computes the rules that belong to no frontend.
func wantedRules(plan api.PlanRules, have *ruleState) ruleState {
	s := newRuleState()
	s.reaches, s.trustedLists, s.named = plan.Reaches, plan.TrustedLists, wantedLists(plan.Lists, have.named)
	s.addInternet(plan.Internet)
	for _, r := range plan.Trusted {
		s.ranges.add(bpf.OrchListKindLIST_TRUSTED, 0, r, 0)
	}
	for _, r := range plan.Metadata {
		s.ranges.add(bpf.OrchListKindLIST_METADATA, 0, r, 0)
	}
	for _, reach := range plan.Reaches {
		s.addReach(reach)
	}
	if len(plan.Blocked) > 0 && have.blocks != nil && sameRanges(plan.Blocked, have.blocks.from) {
		s.blocks = have.blocks
		return s
	}
	s.blocks.from = plan.Blocked
	for _, r := range plan.Blocked {
		if r.IsSingleIP() && len(s.blocks.single) < mostSingleBlocks {
			s.blocks.single[addr6(r.Addr())] = 1
		} else {
			s.blocks.ranges.add(bpf.OrchListKindLIST_BLOCKED, 0, r, 0)
		}
	}
	return s
}

func (s *ruleState) addReach(reach *api.PlanReach) {
	caller := bpf.OrchCaller{List: listID(string(reach.ID)), Learns: flag(reach.Learn, uint32(1))}
	for _, task := range reach.Tasks {
		s.callers[be32(task)] = caller
	}
	for r, ports := range reach.Ranges {
		list := listID("ports", fmt.Sprint(ports))
		s.ranges.add(bpf.OrchListKindLIST_REACH, caller.List, r, list)
		for _, p := range ports {
			s.ports.addPorts(list, p)
		}
	}
	for _, t := range reach.Names {
		s.ports.addPorts(nameList(reach, t), t.Ports)
	}
	s.addIncludes(caller.List, reach)
}

// nameList has the ports of a name. The addresses in resolved refer to it, so they lose their effect with the name.
func nameList(reach *api.PlanReach, t api.Target) uint64 { return listID(string(reach.ID), t.Host) }

// addGuard adds the rules of a frontend, and returns its flags for them.
func (s *ruleState) addGuard(f api.Frontend, id uint32) bpf.OrchFrontendFlags {
	var g bpf.OrchGuard
	if f.Allow != "" {
		g.Allow = s.addClients(f.Allow)
	}
	if f.Limit != (api.Rate{}) {
		g.Service, g.Interval, g.Slack = sharesID(f), uint64(f.Limit.Interval()), uint64(f.Limit.Slack())
		if exempt := f.Exempt.WithLists(s.trustedLists...); exempt != "" {
			s.roots.add(bpf.OrchListKindLIST_EXEMPT, g.Service, placePrefix(0), s.addClients(exempt))
		}
	}
	if g != (bpf.OrchGuard{}) {
		s.guards[id] = g
	}
	return flag(g.Allow != 0, bpf.OrchFrontendFlagsFRONTEND_ALLOW) | flag(g.Interval != 0, bpf.OrchFrontendFlagsFRONTEND_LIMIT) |
		flag(!f.Virtual() && len(s.blocks.from) > 0, bpf.OrchFrontendFlagsFRONTEND_BLOCKS)
}

// sharesID is the same for the frontends that count a client's connections together. A new rate begins with full shares.
func sharesID(f api.Frontend) uint64 {
	if f.OwnLimit {
		return listID(f.Service, f.Limit.String(), strconv.Itoa(int(f.Port)))
	}
	return listID(f.Service, f.Limit.String())
}

// addRules writes the new and changed rules, each list before what refers to it.
func (d *Dataplane) addRules(have, want *ruleState) error {
	trie := d.maps[bpf.OrchMapRules]
	if have.blocks != want.blocks {
		// Old addresses go before new ones come, because the map has no room for two full lists.
		if err := errors.Join(putLists(trie, have.blocks.ranges, want.blocks.ranges),
			del(d.maps[bpf.OrchMapBlocked], have.blocks.single, want.blocks.single), put(d.maps[bpf.OrchMapBlocked], have.blocks.single, want.blocks.single)); err != nil {
			return err
		}
	}
	if err := putNamed(trie, have.named, want.named); err != nil {
		return err
	}
	for _, part := range [][2]lists{{have.ports, want.ports}, {have.ranges, want.ranges}, {have.roots, want.roots}} {
		if err := putLists(trie, part[0], part[1]); err != nil {
			return err
		}
	}
	if err := d.callKeeper().SetReaches(want.reaches); err != nil {
		return err
	}
	return errors.Join(put(d.maps[bpf.OrchMapGuards], have.guards, want.guards), put(d.maps[bpf.OrchMapCallers], have.callers, want.callers))
}

// removeRules deletes rules in the opposite order. The programs then judge the tasks' open connections again.
func (d *Dataplane) removeRules(have, want *ruleState) error {
	trie := d.maps[bpf.OrchMapRules]
	err := errors.Join(del(d.maps[bpf.OrchMapCallers], have.callers, want.callers), del(d.maps[bpf.OrchMapGuards], have.guards, want.guards),
		del(trie, have.roots, want.roots), del(trie, have.ranges, want.ranges), del(trie, have.ports, want.ports),
		deleteNamed(trie, have.named, want.named))
	if have.blocks != want.blocks {
		err = errors.Join(err, del(trie, have.blocks.ranges, want.blocks.ranges))
	}
	if !maps.Equal(have.callers, want.callers) || !have.sameLists(want) {
		err = errors.Join(err, d.judgeCallsAgain())
	}
	return err
}

// sameLists compares the content of the trie, without the blocks.
func (s *ruleState) sameLists(other *ruleState) bool {
	return maps.Equal(s.roots, other.roots) && maps.Equal(s.ranges, other.ranges) && maps.Equal(s.ports, other.ports) && s.named.equal(other.named)
}

// refusesOthers reports whether the state may refuse a client that an earlier one has admitted.
func (s *ruleState) refusesOthers(earlier *ruleState) bool {
	newBlocks := s.blocks != earlier.blocks && len(s.blocks.from) > 0
	return newBlocks || !maps.Equal(s.guards, earlier.guards) || !s.named.equal(earlier.named)
}

// putLists is put for the trie, which has no batches before Linux 5.13.
func putLists(trie *ebpf.Map, have, want lists) error {
	for k, v := range want {
		if have[k] == v {
			continue
		}
		if err := trie.Put(&k, &v); err != nil {
			return fmt.Errorf("update %s: %w", trie, err)
		}
	}
	return nil
}

// readRules reads the rules from the maps.
func (d *Dataplane) readRules() (ruleState, error) {
	s := newRuleState()
	var key bpf.OrchRuleKey
	var rule bpf.OrchRule
	all := d.maps[bpf.OrchMapRules].Iterate()
	for all.Next(&key, &rule) {
		switch kind := bpf.OrchListKind(key.Kind); {
		case kind == bpf.OrchListKindLIST_BLOCKED:
			s.blocks.ranges[key] = rule
		case kind == bpf.OrchListKindLIST_PORTS:
			s.ports[key] = rule
		case kind == bpf.OrchListKindLIST_NAMED && key.List != internetList:
			s.named[key.List] = append(s.named[key.List], rangeOf(key))
		case kind == bpf.OrchListKindLIST_EXEMPT, kind == bpf.OrchListKindLIST_CALLS:
			s.roots[key] = rule
		default:
			s.ranges[key] = rule
		}
	}
	for _, ranges := range s.named {
		slices.SortFunc(ranges, netip.Prefix.Compare)
	}
	var errs [3]error
	s.blocks.single, errs[0] = entries[bpf.OrchAddr6, uint32](d.maps[bpf.OrchMapBlocked])
	s.guards, errs[1] = entries[uint32, bpf.OrchGuard](d.maps[bpf.OrchMapGuards])
	s.callers, errs[2] = entries[uint32, bpf.OrchCaller](d.maps[bpf.OrchMapCallers])
	return s, errors.Join(all.Err(), errors.Join(errs[:]...))
}
