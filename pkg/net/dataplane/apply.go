package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Apply makes the kernel's state equal to the plan. It adds entries before it deletes
// others. Applying the same plan twice changes nothing. After an error, a part of the plan
// may be in the kernel; the next Apply completes it. Apply keeps the plan to compare it with
// the next one, so the caller must not change it.
func (d *Dataplane) Apply(ctx context.Context, plan api.NetworkPlan) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.apply(ctx, plan); err != nil {
		return fmt.Errorf("apply the network plan: %w", err)
	}
	if err := d.writeGaps(plan.Frontends); err != nil {
		return fmt.Errorf("let clients wait: %w", err)
	}
	if err := d.writeRestraints(); err != nil {
		return fmt.Errorf("fit the restraints to the network plan: %w", err)
	}
	return nil
}

// LimitMTU makes the next Apply send no larger packets than mtu, even if the uplink's device allows them.
func (d *Dataplane) LimitMTU(mtu int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mtuLimit = mtu
}

func (d *Dataplane) apply(ctx context.Context, plan api.NetworkPlan) error {
	mtu, err := mtu(d.uplink)
	if err == nil {
		d.mtu = min(mtu, cmp.Or(d.mtuLimit, mtu))
	} else if !errors.Is(err, unix.ENODEV) { // without the uplink, traffic inside the node goes on
		return fmt.Errorf("look up uplink: %w", err)
	}
	if c, only := d.taskChanges(&plan); only {
		return d.applyChanges(&plan, c)
	}
	if err := check(plan, d.cfg); err != nil {
		return err
	}
	have, err := d.current()
	if err != nil {
		return fmt.Errorf("read state: %w", err)
	}
	want := wanted(plan, have, d.mtu)
	between, err := d.pairsBetween(have, want)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	d.have, d.last = nil, nil // to be read again if a step fails
	before := have
	if d.needsRoom(have, want) {
		if have, err = d.makeRoom(have, want); err != nil {
			return err
		}
		want = wanted(plan, have, d.mtu)
	}
	if err := put(d.maps[bpf.OrchMapNetPairs], have.pairs, between); err != nil {
		return err
	}
	if err := d.add(have, want); err != nil {
		return err
	}
	if !d.switched { // first: a task's new program needs the connections that the old ones have seen since Open
		if err := d.switchAttachments(); err != nil {
			return err
		}
	}
	attachErr := d.attachDevices(want)
	if err := errors.Join(d.remove(have, want), del(d.maps[bpf.OrchMapNetPairs], between, want.pairs)); err != nil {
		return err
	}
	d.have, d.plan = want, &plan
	d.nameFrontends(&plan)
	if attachErr == nil {
		d.last = &plan
	}
	d.tellOrphaned(before, want)
	return attachErr
}

// Publishes reports for each frontend whether the kernel has it, also from an earlier daemon.
func (d *Dataplane) Publishes(frontends []api.Frontend) (map[api.FrontendKey]bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	have, err := d.current()
	if err != nil {
		return nil, fmt.Errorf("read the published ports: %w", err)
	}
	published := make(map[api.FrontendKey]bool, len(frontends))
	for _, f := range frontends {
		_, published[f.FrontendKey] = have.frontends[frontendKey(f.FrontendKey)]
	}
	return published, nil
}

// current returns the state in the maps. It reads them if no plan has been applied yet.
func (d *Dataplane) current() (*state, error) {
	if d.have != nil {
		return d.have, nil
	}
	return d.read()
}

// pairsBetween returns the pairs that are needed while the maps change. It fails if the map
// has no room for the plan's own pairs.
func (d *Dataplane) pairsBetween(have, want *state) (map[bpf.OrchNetPair]uint32, error) {
	room := int(d.maps[bpf.OrchMapNetPairs].MaxEntries())
	if len(want.pairs) > room {
		return nil, fmt.Errorf("%d pairs of sets of networks, but the data plane has room for %d: use fewer different combinations of networks on this node", len(want.pairs), room)
	}
	between := transitional(have, want)
	if len(have.pairs)+len(between) > room {
		return nil, nil // a few refused packets are better than an error
	}
	return between, nil
}

// tellOrphaned tells Run if a backend or task has gone, or a rule for clients has changed, so that their flows end.
func (d *Dataplane) tellOrphaned(have, want *state) {
	if len(gone(have.backends, want.backends))+len(gone(have.endpoints, want.endpoints)) > 0 || want.rules.refusesOthers(&have.rules) {
		d.requestSweep()
	}
}

// requestSweep makes Run check all flows and sessions at once.
func (d *Dataplane) requestSweep() {
	select {
	case d.orphaned <- struct{}{}:
	default: // Run is already told
	}
}

// add writes new and changed entries. It writes an entry before any other entry that refers to it.
func (d *Dataplane) add(have, want *state) error {
	if node := nodeToAdd(have, want); have.node != node && want.node.Underlay != 0 {
		if err := d.maps[bpf.OrchMapNodeConfig].Put(uint32(0), node); err != nil {
			return fmt.Errorf("update node_config: %w", err)
		}
	}
	if err := d.addRules(&have.rules, &want.rules); err != nil {
		return err
	}
	if err := errors.Join(
		put(d.maps[bpf.OrchMapMembers], have.members, want.members),
		put(d.maps[bpf.OrchMapFloating], have.floating, want.floating),
		put(d.maps[bpf.OrchMapNetPairs], have.pairs, want.pairs),
	); err != nil {
		return err
	}
	return d.addEntries(have, want)
}

// addEntries writes endpoints, backends, tables and frontends.
func (d *Dataplane) addEntries(have, want *state) error {
	if err := errors.Join(
		put(d.maps[bpf.OrchMapEndpoints], have.endpoints, want.endpoints),
		put(d.maps[bpf.OrchMapBackends], have.backends, want.backends),
	); err != nil {
		return err
	}
	if err := d.writeTables(d.maps[bpf.OrchMapTables], have.tables, want.tables); err != nil {
		return err
	}
	have4, have6 := byFamily(have.frontends)
	want4, want6 := byFamily(want.frontends)
	return errors.Join(put(d.maps[bpf.OrchMapFrontends], have4, want4), put(d.maps[bpf.OrchMapFrontends6], have6, want6))
}

// removeEntries deletes frontends, tables, backends and endpoints. Ids are reused, so the counters of a deleted
// id are cleared.
func (d *Dataplane) removeEntries(have, want *state) error {
	have4, have6 := byFamily(have.frontends)
	want4, want6 := byFamily(want.frontends)
	if err := errors.Join(del(d.maps[bpf.OrchMapFrontends], have4, want4), del(d.maps[bpf.OrchMapFrontends6], have6, want6)); err != nil {
		return err
	}
	tables := gone(have.tables, want.tables)
	if err := deleteTables(d.maps[bpf.OrchMapTables], tables); err != nil {
		return err
	}
	for _, id := range tables {
		delete(d.gaps.waited, id)
		if err := clearStats[bpf.OrchStats](d.maps, bpf.OrchMapFrontendStats, id); err != nil {
			return err
		}
		if err := clearStats[bpf.OrchHandshakes](d.maps, bpf.OrchMapHandshakes, id); err != nil {
			return err
		}
		if err := d.clearServedPort(id); err != nil {
			return err
		}
	}
	for _, id := range gone(have.backends, want.backends) {
		if err := d.maps[bpf.OrchMapBackends].Put(id, bpf.OrchBackend{}); err != nil {
			return fmt.Errorf("delete backend %d: %w", id, err)
		}
		if err := d.keepTotal(id, have.backends[id].Node); err != nil {
			return err
		}
		if err := clearStats[bpf.OrchStats](d.maps, bpf.OrchMapBackendStats, id); err != nil {
			return err
		}
		if err := d.maps[bpf.OrchMapHandshakeSums].Put(id, bpf.OrchHandshakeSum{}); err != nil {
			return fmt.Errorf("clear handshake_sums: %w", err)
		}
		if err := d.maps[bpf.OrchMapFailures].Put(id, uint64(0)); err != nil {
			return fmt.Errorf("clear failures: %w", err)
		}
		if err := d.clearOutcomes(id); err != nil {
			return err
		}
	}
	if err := d.clearReplies(have, want); err != nil {
		return err
	}
	return del(d.maps[bpf.OrchMapEndpoints], have.endpoints, want.endpoints)
}

// remove deletes entries in the opposite order of add.
func (d *Dataplane) remove(have, want *state) error {
	if err := d.removeEntries(have, want); err != nil {
		return err
	}
	members := gone(have.members, want.members)
	if err := errors.Join(
		deleteKeys(d.maps[bpf.OrchMapHops], members),
		deleteKeys(d.maps[bpf.OrchMapDeparted], members),
		del(d.maps[bpf.OrchMapNetPairs], have.pairs, want.pairs),
		del(d.maps[bpf.OrchMapFloating], have.floating, want.floating),
		del(d.maps[bpf.OrchMapMembers], have.members, want.members),
		d.removeRules(&have.rules, &want.rules),
		d.detachDevices(want),
	); err != nil {
		return err
	}
	if want.node.Underlay == 0 && have.node.Underlay != 0 || nodeToAdd(have, want) != want.node {
		if err := d.maps[bpf.OrchMapNodeConfig].Put(uint32(0), want.node); err != nil {
			return fmt.Errorf("clear node_config: %w", err)
		}
	}
	return nil
}

// nodeToAdd returns the node's configuration until the old entries are removed. Encryption
// stays on, because the old endpoints may need it.
func nodeToAdd(have, want *state) bpf.OrchNodeConfig {
	node := want.node
	if node.Tunnel == 0 {
		node.Tunnel = have.node.Tunnel
	}
	return node
}
