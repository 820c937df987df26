package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
)

// Run deletes the flows and sessions that have ended, a few at a time. When a backend is
// removed or a rule changes, it checks all flows at once and resets the connections that must end.
// It returns when ctx ends.
func (d *Dataplane) Run(ctx context.Context, log *slog.Logger) error {
	const pause, rest = 50 * time.Millisecond, 15 * time.Second
	var left []pass
	wait := pause // the first sweep counts the flows
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.orphaned:
			left, wait = nil, rest
			if _, err := d.Sweep(); err != nil {
				log.Error("cannot reset the connections of removed backends", "err", err)
			}
			continue
		case <-time.After(wait):
		}
		var err error
		if len(left) == 0 {
			left, err = d.passes()
		}
		wait = rest
		if err == nil && len(left) == 0 { // the first plan will soon attach this version's programs
			wait = time.Second
		}
		if err == nil && len(left) > 0 {
			var done bool
			if _, done, err = left[0](); done || err != nil {
				left = left[1:]
			}
			if len(left) > 0 {
				wait = pause
			}
		}
		if err != nil {
			log.Error("cannot delete flows that have ended", "err", err)
		}
	}
}

// Sweep does the work of Run at once, and returns the number of deleted entries.
func (d *Dataplane) Sweep() (int, error) {
	passes, err := d.passes()
	if err != nil {
		return 0, err
	}
	return finish(passes)
}

// finish takes all steps of the passes.
func finish(passes []pass) (deleted int, err error) {
	for _, step := range passes {
		for done := false; !done; {
			var n int
			if n, done, err = step(); err != nil {
				return deleted, err
			}
			deleted += n
		}
	}
	return deleted, nil
}

// pass is one walk over a map. Each call checks the next few entries.
type pass func() (deleted int, done bool, err error)

// passes returns a pass over each map that the programs write.
func (d *Dataplane) passes() ([]pass, error) {
	now, err := d.clock()
	if err != nil {
		return nil, err
	}
	s := d.ends()
	if s == nil {
		return d.passesWithoutPlan(now), nil
	}
	rules, guarded := judge{s, d.maps}, s.frontends != nil
	flow := func(id flowID, f bpf.OrchFlow) bool {
		ended := now.hasEnded(id.proto, f.Flags, f.Seen)
		if f.Addr == 0 { // an outbound call: see remember_call of frontend.h
			return ended || len(s.backends) == 0
		}
		if !d.backendGone(s, f) && (!guarded || !rules.forbids(id, s.node.Underlay)) {
			return ended || s.mustMove(id, f)
		}
		d.resetClient(id, f)
		return true
	}
	session := func(k bpf.OrchSessionKey, v bpf.OrchSession) bool {
		return now.hasEnded(k.Proto, v.Flags, v.Seen) || d.endGone(s, k, v)
	}
	passes := d.flowPasses(flow, session)
	if guarded {
		passes = append(passes, rules.refuseSessions)
	}
	passes = append(passes, passOver(d.maps[bpf.OrchMapResolved], func(_ bpf.OrchResolvedKey, v bpf.OrchResolved) bool {
		return idleTicks(now.now, v.Seen) > ticksOf(resolvedLife)
	}))
	if len(s.endpoints) == 0 {
		// While there are tasks, new fragments replace old ones.
		passes = append(passes,
			passOver(d.maps[bpf.OrchMapFragments], func(bpf.OrchFragmentKey, bpf.OrchFragment) bool { return true }),
			passOver(d.maps[bpf.OrchMapFragments6], func(bpf.OrchFragment6Key, bpf.OrchFragment) bool { return true }))
	}
	return passes, nil
}

// passesWithoutPlan deletes only the entries that have timed out. A daemon that starts without a leader gets no plan, and
// the tables would fill up. It leaves the maps alone while the programs of another version still work on their own.
func (d *Dataplane) passesWithoutPlan(now clock) []pass {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.switched {
		return nil
	}
	return d.flowPasses(
		func(id flowID, f bpf.OrchFlow) bool { return now.hasEnded(id.proto, f.Flags, f.Seen) },
		func(k bpf.OrchSessionKey, v bpf.OrchSession) bool { return now.hasEnded(k.Proto, v.Flags, v.Seen) })
}

// flowPasses returns a pass over each map of flows or sessions. The functions say which entries have ended.
func (d *Dataplane) flowPasses(flow func(flowID, bpf.OrchFlow) bool, session func(bpf.OrchSessionKey, bpf.OrchSession) bool) (passes []pass) {
	for _, group := range allFlowMaps {
		passes = append(passes,
			countingPass(d, group.flows, func(k bpf.OrchFlowKey, f bpf.OrchFlow) bool { return flow(flowIDOf(k), f) }),
			countingPass(d, group.flows6, func(k bpf.OrchFlow6Key, f bpf.OrchFlow) bool { return flow(flowIDOf6(k), f) }),
			countingPass(d, group.sessions, session),
			countingPass(d, group.sessions6, func(k bpf.OrchSession6Key, v bpf.OrchSession6) bool { return session(k.K, v.S) }))
	}
	return passes
}

// ends returns the node, endpoints and backends of the last plan, or nil before the first.
// They are copies, because applyChanges changes them in place. It has the frontends only if
// there are rules for their clients.
func (d *Dataplane) ends() *state {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.have == nil {
		return nil
	}
	s := &state{node: d.have.node, endpoints: maps.Clone(d.have.endpoints), backends: maps.Clone(d.have.backends), silent: d.silent, unreachable: d.restraints.unreachable}
	if rules := d.have.rules; len(rules.guards)+len(rules.blocks.from) > 0 {
		s.frontends = maps.Clone(d.have.frontends)
	}
	return s
}

// passOver deletes the entries that have ended. It reads each one again before, because the
// programs may have used the entry since.
func passOver[K comparable, V any](m *ebpf.Map, ended func(K, V) bool) pass {
	const batch = 1024
	var keys []K
	var values []V
	var cursor ebpf.MapBatchCursor
	return func() (deleted int, done bool, err error) {
		if keys == nil {
			if isEmpty[K](m) {
				return 0, true, nil
			}
			keys, values = make([]K, batch), make([]V, batch)
		}
		n, err := m.BatchLookup(&cursor, keys, values, nil)
		if done = errors.Is(err, ebpf.ErrKeyNotExist); err != nil && !done {
			return 0, false, fmt.Errorf("read %s: %w", m, err)
		}
		for i := range n {
			if !ended(keys[i], values[i]) || m.Lookup(keys[i], &values[i]) != nil || !ended(keys[i], values[i]) {
				continue
			}
			if err := deleteKeys(m, keys[i:i+1]); err != nil {
				return deleted, false, err
			}
			deleted++
		}
		return deleted, done, nil
	}
}

// isEmpty is many times quicker than a batch, which does some work for each bucket of a hash map. Most nodes use
// only a few of their maps of flows.
func isEmpty[K any](m *ebpf.Map) bool {
	var first K
	return errors.Is(m.NextKey(nil, &first), ebpf.ErrKeyNotExist)
}

// backendGone reports whether a flow's backend does not exist: neither in the last plan nor
// in the kernel, where a newer plan may already be.
func (d *Dataplane) backendGone(s *state, f bpf.OrchFlow) bool {
	if s.backends[f.Backend].Addr == f.Addr {
		return false
	}
	var b bpf.OrchBackend
	err := d.maps[bpf.OrchMapBackends].Lookup(f.Backend, &b)
	return err == nil && b.Addr != f.Addr
}

// endGone reports the same for the client and the backend of a session.
func (d *Dataplane) endGone(s *state, k bpf.OrchSessionKey, v bpf.OrchSession) bool {
	if s.serves(k, v) {
		return false
	}
	now := &state{node: s.node, endpoints: make(map[uint32]bpf.OrchEndpoint)}
	for _, addr := range []uint32{k.Backend, v.Client} {
		var e bpf.OrchEndpoint
		err := d.maps[bpf.OrchMapEndpoints].Lookup(addr, &e)
		if err == nil {
			now.endpoints[addr] = e
		} else if !errors.Is(err, ebpf.ErrKeyNotExist) {
			return false
		}
	}
	return !now.serves(k, v)
}

// serves reports whether a session's backend is on this node, and its client can exist: it
// is an endpoint, or never was a task.
func (s *state) serves(k bpf.OrchSessionKey, v bpf.OrchSession) bool {
	backend, ok := s.endpoints[k.Backend]
	if !ok || backend.Node != s.node.Underlay {
		return false
	}
	_, ok = s.endpoints[v.Client]
	return ok || !s.openedByTask(v)
}

// openedByTask reports whether a session's client is a task, or was one.
func (s *state) openedByTask(v bpf.OrchSession) bool {
	return s.inPool(v.Client) && v.Flags&bpf.OrchSeenSEEN_OUTSIDER == 0
}
