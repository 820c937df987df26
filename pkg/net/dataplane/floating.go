package dataplane

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// When a floating address moves, its flows get another ingress node. The Maglev table there finds the backend of
// a flow only if the table has not changed since the flow began. And replies go to the old node until the client
// sends again, which the receiver of a download never does. So the new holder asks all nodes: each runs
// FollowHolder, and the holder runs AdoptFlows with their answers.

const (
	// mostOpenFlows keeps a node's answer below the limit of a message.
	mostOpenFlows = 65536
	// mostOpeningFlows keeps a flood of SYNs from slowing that answer down.
	mostOpeningFlows = 4096
)

// ServeAddress makes the published ports answer at a floating address for a time, even if the kernel lacks the
// address. Only packets that the network sends to this node are served.
func (d *Dataplane) ServeAddress(addr netip.Addr, length time.Duration) error {
	return markAddress(d.maps[bpf.OrchMapHandovers], addr, length)
}

// AwaitFlows drops the packets of unknown TCP connections to a floating address for a time, so that no task
// resets them before AdoptFlows. New connections are served.
func (d *Dataplane) AwaitFlows(addr netip.Addr, length time.Duration) error {
	return markAddress(d.maps[bpf.OrchMapTakeovers], addr, length)
}

// markAddress gives a floating address an entry that ends after a time, and deletes the entries that have ended.
func markAddress(m *ebpf.Map, addr netip.Addr, length time.Duration) error {
	now, err := sinceBoot()
	if err != nil {
		return err
	}
	// A floating address is outside the pool, so its key needs no state, and the caller does not wait for a plan.
	if err := m.Put(new(state).short(addr), uint64(now+length)); err != nil {
		return fmt.Errorf("write %s: %w", m, err)
	}
	_, err = finish([]pass{passOver(m, func(_ uint32, end uint64) bool { return end <= uint64(now) })})
	return err
}

// FollowHolder sends the replies to the clients of a floating address through holder, an underlay address. It
// returns the open flows of these clients to this node's tasks. If there are too many, it prefers the most recently used.
func (d *Dataplane) FollowHolder(addr, holder netip.Addr) ([]api.OpenFlow, error) {
	s := d.ends()
	now, err := d.clock()
	if s == nil || err != nil {
		return nil, err
	}
	var open, opening []api.OpenFlow
	follow := func(id flowID, k bpf.OrchSessionKey, v *bpf.OrchSession) (changed bool) {
		// A task or process of the old holder has not come through the network.
		local := s.openedByTask(*v) || v.Client == v.Dest
		if id.dest.Addr() != addr || local || isOver(v.Flags) || now.hasEnded(id.proto, v.Flags, v.Seen) {
			return false
		}
		f := api.OpenFlow{
			Protocol: protocolOf(id.proto), Client: id.client, Port: id.dest.Port(), Task: addrOf(k.Backend),
			Idle:    time.Duration(idleTicks(now.now, v.Seen)) << 30,
			Opening: id.proto == unix.IPPROTO_TCP && v.Flags&bpf.OrchSeenSEEN_ESTABLISHED == 0,
		}
		if f.Opening {
			opening = append(opening, f)
		} else {
			open = append(open, f)
		}
		changed, v.Via = v.Via != be32(holder), be32(holder)
		return changed
	}
	var errs []error
	for _, group := range allFlowMaps {
		if addr.Is4() {
			errs = append(errs, edit(d.maps[group.sessions], func(k bpf.OrchSessionKey, v *bpf.OrchSession) bool {
				return follow(sessionID(k, *v), k, v)
			}))
		} else {
			errs = append(errs, edit(d.maps[group.sessions6], func(k bpf.OrchSession6Key, v *bpf.OrchSession6) bool {
				return follow(sessionID6(k, *v), k.K, &v.S)
			}))
		}
	}
	if be32(holder) != s.node.Underlay {
		errs = append(errs, d.expireFlows(s, addr))
	}
	return append(mostRecent(open, mostOpenFlows), mostRecent(opening, mostOpeningFlows)...), errors.Join(errs...)
}

// mostRecent sorts flows, and returns the n most recently used.
func mostRecent(flows []api.OpenFlow, n int) []api.OpenFlow {
	slices.SortFunc(flows, compareIdle)
	return flows[:min(len(flows), n)]
}

func compareIdle(a, b api.OpenFlow) int { return cmp.Compare(a.Idle, b.Idle) }

// expireFlows gives the flows to an address the short timeout of a handshake, because a former holder does not see
// their end. A client's next packet restores the long timeout. The flows of tasks stay with the tasks' node.
func (d *Dataplane) expireFlows(s *state, addr netip.Addr) error {
	expire := func(id flowID, f *bpf.OrchFlow) bool {
		_, ofTask := s.endpoints[s.short(id.client.Addr())]
		if id.dest.Addr() != addr || ofTask || f.Flags&bpf.OrchSeenSEEN_ESTABLISHED == 0 {
			return false
		}
		f.Flags &^= bpf.OrchSeenSEEN_ESTABLISHED
		f.SynAt = 0 // the next packet completes no handshake
		f.Seen, _ = nowTicks()
		return true
	}
	if addr.Is4() {
		return edit(d.maps[bpf.OrchMapFlows], func(k bpf.OrchFlowKey, f *bpf.OrchFlow) bool { return expire(flowIDOf(k), f) })
	}
	return edit(d.maps[bpf.OrchMapFlows6], func(k bpf.OrchFlow6Key, f *bpf.OrchFlow) bool { return expire(flowIDOf6(k), f) })
}

// edit calls change for each entry of a map, and stores the changed entries that still exist.
func edit[K comparable, V any](m *ebpf.Map, change func(K, *V) (changed bool)) error {
	var failed error
	err := each(m, func(k K, v V) {
		if change(k, &v) {
			if err := m.Update(k, v, ebpf.UpdateExist); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
				failed = fmt.Errorf("write %s: %w", m, err)
			}
		}
	})
	return errors.Join(err, failed)
}

// AdoptFlows makes this node send the packets of flows to a floating address to the tasks that serve them. It
// skips a flow whose task is not a backend of the port, or that a rule forbids. If a flow occurs twice, also in
// separate calls, the more recently used one counts.
func (d *Dataplane) AdoptFlows(addr netip.Addr, flows []api.OpenFlow) error {
	flows = slices.SortedStableFunc(slices.Values(flows), compareIdle)
	_, err := inspect(d, func(v *view) (struct{}, error) { return struct{}{}, v.adopt(addr, flows) })
	return err
}

func (v *view) adopt(addr netip.Addr, flows []api.OpenFlow) error {
	backends := make(map[place]uint32, len(v.backends))
	for id, b := range v.backends {
		backends[place{b.Frontend, b.Addr}] = id
	}
	done := make(map[flowID]bool, len(flows))
	for _, open := range flows {
		id := flowID{open.Client, netip.AddrPortFrom(addr, open.Port), protocolNumber(open.Protocol)}
		if done[id] || !open.Task.Is4() || !open.Client.IsValid() {
			continue
		}
		done[id] = true
		frontend, ok := v.frontends[frontendKey(api.FrontendKey{Addr: addr, Port: open.Port, Protocol: open.Protocol})]
		if !ok {
			frontend = v.frontends[frontendKey(api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: open.Port, Protocol: open.Protocol})]
		}
		backend, ok := backends[place{frontend.Id, be32(open.Task)}]
		if !ok || (judge{v.state, v.maps}).forbids(id, v.node.Underlay) { // the programs do not judge an established flow
			continue
		}
		f := bpf.OrchFlow{Backend: backend, Addr: be32(open.Task), Frontend: frontend.Id, Seen: v.clock.now - ticksOf(open.Idle)}
		if id.proto == unix.IPPROTO_TCP && !open.Opening {
			f.Flags = bpf.OrchSeenSEEN_ESTABLISHED
		}
		key := bpf.OrchFlowKey{
			Client: v.short(id.client.Addr()), Dest: v.short(addr), ClientPort: be16(id.client.Port()), DestPort: be16(open.Port), Proto: id.proto,
		}
		var err error
		if addr.Is4() {
			err = putFlow(v.maps, id.proto, addr, key, f)
		} else {
			err = putFlow(v.maps, id.proto, addr, bpf.OrchFlow6Key{K: key, Client: addr6(id.client.Addr()), Dest: addr6(addr)}, f)
		}
		if err != nil {
			return fmt.Errorf("remember the flow from %s to %s: %w", id.client, id.dest, err)
		}
	}
	return nil
}

// putFlow stores a flow, unless the programs already track it with the same backend, or track a later one with
// the same ports.
func putFlow[K comparable](maps map[string]*ebpf.Map, proto uint8, dest netip.Addr, key K, f bpf.OrchFlow) error {
	lasting, brief := flowsFor(maps, proto, dest)
	var known bpf.OrchFlow
	found := lasting.Lookup(key, &known) == nil || brief.Lookup(key, &known) == nil
	if found && known.Addr != 0 && known.Addr != f.Addr && idleTicks(known.Seen, f.Seen) > 1 {
		return nil
	}
	// An entry that has been idle for longer than the flow belongs to an earlier time as holder.
	if found && known.Addr == f.Addr && known.Flags&f.Flags == f.Flags && idleTicks(f.Seen, known.Seen) <= 1 {
		return nil
	}
	return lasting.Put(key, f)
}
