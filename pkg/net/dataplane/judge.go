package dataplane

import (
	"errors"
	"iter"
	"net/netip"
	"slices"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// judge applies the users' rules as the programs do, from the same maps: for traces, and for open connections.
type judge struct {
	*state
	maps map[string]*ebpf.Map
}

// lookUp returns the narrowest range of a list that has r.
func (j judge) lookUp(kind bpf.OrchListKind, list uint64, r netip.Prefix) (rule bpf.OrchRule, ok bool) {
	key := ruleKey(kind, list, r)
	return rule, j.maps[bpf.OrchMapRules].Lookup(&key, &rule) == nil
}

// referred is referred_list of rules.h.
func (j judge) referred(kind bpf.OrchListKind, list uint64, place int) uint64 {
	rule, _ := j.lookUp(kind, list, placePrefix(place))
	return rule.Ports
}

// including yields those of a rule's named lists that have r.
func (j judge) including(list uint64, r netip.Prefix) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for place := 0; ; place++ {
			named := j.referred(bpf.OrchListKindLIST_INCLUDES, list, place)
			if named == 0 {
				return
			}
			if rule, ok := j.lookUp(bpf.OrchListKindLIST_NAMED, named, r); ok && rule.Ports != ruleException && !yield(named) {
				return
			}
		}
	}
}

// hasClient reports whether a result of addClients has r, among its own ranges or in a named list.
func (j judge) hasClient(list uint64, r netip.Prefix) bool {
	if _, ok := j.lookUp(bpf.OrchListKindLIST_ALLOW, list, r); ok {
		return true
	}
	for range j.including(list, r) {
		return true
	}
	return false
}

// allows is is_allowed of clients.h. It asks again if a plan has replaced the rule meanwhile, because the
// old rule's entries may be gone.
func (j judge) allows(frontend uint32, r netip.Prefix) bool {
	for asked := uint64(0); ; {
		var g bpf.OrchGuard
		if j.maps[bpf.OrchMapGuards].Lookup(frontend, &g) != nil || g.Allow == 0 {
			return true
		}
		if g.Allow == asked {
			return false
		}
		if asked = g.Allow; j.hasClient(asked, r) {
			return true
		}
	}
}

// single returns an address as the lists have it: the cluster's own as IPv4.
func (j judge) single(addr netip.Addr) netip.Prefix {
	if w := addr6(addr).W; addr.Is6() && [3]uint32(w[:3]) == j.node.Pool6 {
		addr = addrOf(w[3])
	}
	return netip.PrefixFrom(addr, addr.BitLen())
}

// refusal returns the rule that keeps a client from a published port, "" if there is none. It ignores limits. For
// a block it also returns the blocked range.
func (j judge) refusal(fe bpf.OrchFrontend, client netip.Addr) (api.NetRule, netip.Prefix) {
	r := j.single(client)
	if fe.Flags&bpf.OrchFrontendFlagsFRONTEND_BLOCKS != 0 {
		if j.maps[bpf.OrchMapBlocked].Lookup(new(addr6(r.Addr())), new(uint32)) == nil {
			return api.RuleBlock, r
		}
		if rule, ok := j.lookUp(bpf.OrchListKindLIST_BLOCKED, 0, r); ok {
			return api.RuleBlock, netip.PrefixFrom(r.Addr(), int(rule.Bits-ruleHeadBits)).Masked()
		}
	}
	if fe.Flags&bpf.OrchFrontendFlagsFRONTEND_ALLOW != 0 && !j.allows(fe.Id, r) {
		return api.RuleAllow, r
	}
	return "", r
}

// overLimit reports whether a client has no connection left at present: has_share of clients.h.
func (j judge) overLimit(fe bpf.OrchFrontend, client netip.Addr, proto uint8) bool {
	g, r := j.rules.guards[fe.Id], j.single(client)
	if g.Interval == 0 {
		return false
	}
	if _, trusted := j.lookUp(bpf.OrchListKindLIST_TRUSTED, 0, r); trusted {
		return false
	}
	if j.hasClient(j.referred(bpf.OrchListKindLIST_EXEMPT, g.Service, 0), r) {
		return false
	}
	w := addr6(r.Addr()).W
	key := bpf.OrchShareKey{Service: g.Service, Client: [2]uint32(w[:2]), Proto: uint32(proto)}
	if r.Addr().Is4() {
		key.Client[1] = w[3]
	}
	var used uint64
	var now unix.Timespec // not the coarse clock, which is behind that of the programs on Linux 5.10
	return j.maps[bpf.OrchMapShares].Lookup(&key, &used) == nil && unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) == nil && used > uint64(now.Nano())+g.Slack
}

// mayCall is may_call of reach.h.
func (j judge) mayCall(task uint32, to netip.AddrPort, proto uint8) bool {
	caller, ruled := j.rules.callers[task]
	if !ruled || caller.Learns != 0 {
		return true
	}
	listsPort := func(list uint64) bool {
		_, ok := j.lookUp(bpf.OrchListKindLIST_PORTS, list, portPrefix(proto, int(to.Port()), 32))
		return ok
	}
	r := j.single(to.Addr())
	var name bpf.OrchResolved
	if j.maps[bpf.OrchMapResolved].Lookup(&bpf.OrchResolvedKey{List: caller.List, Addr: addr6(r.Addr())}, &name) == nil && slices.ContainsFunc(name.Ports[:], listsPort) {
		return true
	}
	inPool, includes := j.inPool(j.short(to.Addr())), j.referred(bpf.OrchListKindLIST_CALLS, caller.List, 0)
	for named := range j.including(includes, r) {
		if !inPool && listsPort(includes^named) {
			return true
		}
	}
	for r.IsValid() {
		rule, ok := j.lookUp(bpf.OrchListKindLIST_REACH, caller.List, r)
		if !ok || inPool && rule.Bits != ruleHeadBits+32 {
			return false
		}
		if listsPort(rule.Ports) {
			return true
		}
		r = netip.PrefixFrom(r.Addr(), int(rule.Bits)-ruleHeadBits-1)
	}
	return false
}

func (j judge) onInternet(addr netip.Addr) bool {
	rule, ok := j.lookUp(bpf.OrchListKindLIST_NAMED, internetList, j.single(addr))
	return ok && rule.Ports != ruleException
}

// forbids reports whether an open flow to a published port must end. ingress is the node that the client has called.
func (j judge) forbids(id flowID, ingress uint32) bool {
	client, dest := id.client.Addr(), id.dest.Addr()
	if client == dest || client == addrOf(ingress) || client.IsLoopback() || j.inPool(j.short(dest)) { // the node's own process, or a virtual IP
		return false
	}
	key := api.FrontendKey{Addr: dest, Port: id.dest.Port(), Protocol: protocolOf(id.proto)}
	fe, ok := j.frontends[frontendKey(key)]
	if key.Addr = netip.IPv4Unspecified(); !ok {
		fe = j.frontends[frontendKey(key)]
	}
	rule, _ := j.refusal(fe, client)
	return rule != ""
}

// refuseSessions makes the programs refuse what backends still send to forbidden clients. The sessions must stay:
// without one, such a packet would leave as a call of the task, and the client's answer would be let in.
func (j judge) refuseSessions() (deleted int, done bool, err error) {
	refuse := func(id flowID, s *bpf.OrchSession) bool {
		if s.Flags&bpf.OrchSeenSEEN_REFUSED != 0 || isOver(s.Flags) || !j.forbids(id, s.Via) {
			return false
		}
		s.Flags |= bpf.OrchSeenSEEN_REFUSED
		return true
	}
	for _, group := range allFlowMaps {
		err = errors.Join(err,
			edit(j.maps[group.sessions], func(k bpf.OrchSessionKey, v *bpf.OrchSession) bool { return refuse(sessionID(k, *v), v) }),
			edit(j.maps[group.sessions6], func(k bpf.OrchSession6Key, v *bpf.OrchSession6) bool { return refuse(sessionID6(k, *v), &v.S) }))
	}
	return 0, true, err
}
