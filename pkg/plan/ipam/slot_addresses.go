package ipam

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A slot with a volume or a host name keeps its address, because programs such as Redis Cluster store the
// addresses of their peers. Service.Kept has the address of the slot's last task. The next task gets that
// address if the last one is known to have ended before the next one has its node.
//
// A kept address is a preference, not a claim in the store. A full pool
// gives it to another task.

// slot is a slot of any service.
type slot struct {
	service api.ServiceID
	api.SlotKey
}

func slotOf(t *api.Task) slot { return slot{t.ServiceID, t.SlotKey()} }

// keeps reports whether a task's slot keeps the task's address.
func keeps(t *api.Task) bool {
	hasData := t.Status.AnonymousVolumes != "" || slices.ContainsFunc(t.Spec.Mounts, func(m api.Mount) bool { return m.Type != api.MountTmpfs })
	return (hasData || t.Spec.Hostname != "") && t.Spec.Attended == nil
}

// placed reports whether a task has got an address and a node.
func placed(t *api.Task) bool { return !t.IsPending() && t.Endpoint.Addr.IsValid() }

// outlivesNode reports whether a task may still run on a removed node.
func outlivesNode(snap *api.Snapshot, t *api.Task) bool {
	return snap.Nodes[t.NodeID] == nil && placed(t) && t.MayRun()
}

// keeper knows the addresses that slots keep.
type keeper struct {
	addrs  map[slot]netip.Addr
	holder map[netip.Addr]slot // of the endpoints that are not gone
	unsure map[netip.Addr]bool // of tasks that may still run, although their endpoint is gone
	pool   *pool
}

// newKeeper finds each slot's address, and reserves these addresses in the pool.
func newKeeper(snap *api.Snapshot, pool *pool) *keeper {
	k := &keeper{addrs: map[slot]netip.Addr{}, holder: map[netip.Addr]slot{}, unsure: map[netip.Addr]bool{}, pool: pool}
	for _, svc := range snap.Services {
		for _, kept := range svc.Kept {
			k.addrs[slot{svc.ID, api.SlotKey{Slot: kept.Slot, Node: kept.Node}}] = kept.Addr
		}
	}
	last, forgotten := map[slot]*api.Task{}, map[netip.Addr]bool{}
	for _, t := range snap.Tasks {
		s := slotOf(t)
		if t.Endpoint.State != api.EndpointGone {
			k.holder[t.Endpoint.Addr] = s
		} else if placed(t) && t.MayRun() {
			k.unsure[t.Endpoint.Addr] = true
		}
		if outlivesNode(snap, t) { // an earlier task of the slot must not bring back what Forget releases
			forgotten[t.Endpoint.Addr] = true
		}
		if placed(t) && snap.Nodes[t.NodeID] != nil && (last[s] == nil || succeeds(t, last[s])) {
			last[s] = t
		}
	}
	for s, t := range last {
		k.follow(s, t)
	}
	for s, addr := range k.addrs {
		if exists(snap, s) && pool.prefix.Contains(addr) && !forgotten[addr] {
			pool.reserved[addr] = true
		} else {
			delete(k.addrs, s)
		}
	}
	return k
}

// follow makes the address of a slot's last task the kept one. An ended task replaces no kept address: the
// task that had this address may have run longer, and its record may be deleted by now.
func (k *keeper) follow(s slot, last *api.Task) {
	switch kept := k.addrs[s]; {
	case kept == last.Endpoint.Addr, kept.IsValid() && hasLeft(last):
	case keeps(last):
		k.addrs[s] = last.Endpoint.Addr
	default:
		delete(k.addrs, s)
	}
}

// succeeds reports whether t has taken over from o: only t has an endpoint, or else t is newer.
func succeeds(t, o *api.Task) bool {
	if gone := hasLeft(o); gone != hasLeft(t) {
		return gone
	}
	return t.CompareAge(o) > 0
}

// hasLeft reports whether a task's address no longer stands for its slot. A replaced orphan may still use it.
func hasLeft(t *api.Task) bool {
	return t.Endpoint.State == api.EndpointGone || t.Status.State == api.TaskOrphaned && !t.Absent()
}

// exists reports whether a slot may get a task again, if only after the service is scaled up. Jobs keep nothing.
func exists(snap *api.Snapshot, s slot) bool {
	svc := snap.Services[s.service]
	if svc == nil || svc.Spec.Mode.Job() {
		return false
	}
	if svc.Spec.Mode.Global() {
		return snap.Nodes[s.Node] != nil
	}
	return s.Slot > 0
}

// reclaim takes the address of a task's slot; false if the slot has none, or a task may still use it.
func (k *keeper) reclaim(t *api.Task) (netip.Addr, bool) {
	addr := k.addrs[slotOf(t)]
	if !addr.IsValid() || k.pool.taken[addr] || k.unsure[addr] {
		return netip.Addr{}, false
	}
	k.pool.taken[addr], k.holder[addr] = true, slotOf(t)
	return addr, true
}

// recordKept stores the kept addresses in their services, except addresses that were reassigned.
func (p *planner) recordKept(k *keeper) {
	lists := map[api.ServiceID][]api.KeptAddr{}
	for s, addr := range k.addrs {
		if !k.pool.taken[addr] || k.holder[addr] == s {
			lists[s.service] = append(lists[s.service], api.KeptAddr{Slot: s.Slot, Node: s.Node, Addr: addr})
		}
	}
	for _, svc := range p.snap.Services {
		list := lists[svc.ID]
		slices.SortFunc(list, func(a, b api.KeptAddr) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Node, b.Node)) })
		if !slices.Equal(list, svc.Kept) {
			p.service(svc).Kept = list
		}
	}
}

// Forget releases the kept addresses of tasks that may still run on a removed node. It must see these tasks
// before they are deleted.
func Forget(snap *api.Snapshot) []api.Change {
	p := &planner{snap: snap, services: map[api.ServiceID]*api.Service{}}
	for _, t := range snap.Tasks {
		svc := snap.Services[t.ServiceID]
		if svc == nil || !outlivesNode(snap, t) {
			continue
		}
		if its := func(k api.KeptAddr) bool { return k.Addr == t.Endpoint.Addr }; slices.ContainsFunc(svc.Kept, its) {
			c := p.service(svc)
			c.Kept = slices.DeleteFunc(slices.Clone(c.Kept), its)
		}
	}
	return p.changes(nil)
}
