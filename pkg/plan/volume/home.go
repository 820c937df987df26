package volume

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Each slot of a service has its own copy of a volume, and returns to it. A new slot gets the current copy for its
// number, or else a copy that no other slot of its service has.

// Home is where a task has the data of a volume.
type Home struct {
	Nodes   []api.NodeID
	Removed string // the hostname of a removed node with the data
	Follows bool   // the data is mirrored, and leaves a node that the task must leave
	Standby string // the hostname of the node with a mirror's second copy, if that is current
}

// Home returns where a replica's task must run for a volume; Judge says whether it may start there. Home returns nil
// if the slot has no data yet, or only a cache that is out of reach. Beside a mirror, a cache has no say.
// placed are the other tasks with the volume that have a node. A task that has not started yet has no copy, but
// the tasks that will share its data must follow it.
func (r *Records) Home(name string, t *api.Task, placed []*api.Task) *Home {
	switch m := r.mirrors[name]; {
	case r.IsCache(name) && slices.ContainsFunc(t.Spec.Mounts, r.mountsMirror):
		return nil
	case m == nil:
		home := r.plainHome(name, t, placed)
		if home != nil && r.IsCache(name) && !slices.ContainsFunc(home.Nodes, r.takesTasks) {
			return nil
		}
		return home
	case r.snap.Nodes[m.Primary.Node] != nil:
		home := &Home{Nodes: []api.NodeID{m.Primary.Node}, Follows: m.Made}
		if m.Current {
			home.Standby = m.Second.Hostname
		}
		return home
	case m.Made:
		return &Home{Removed: m.Primary.Hostname}
	}
	if stamped := r.StampedHomes(name); len(stamped) == 1 && len(r.Get(name).nodes()) == 0 {
		return &Home{Nodes: []api.NodeID{stamped[0].ID}} // all replicas get the mirror's one content
	}
	able := slices.DeleteFunc(api.SortedKeys(r.snap.Nodes), func(id api.NodeID) bool { return !r.snap.Nodes[id].Info.MayMirror() })
	if at := slices.IndexFunc(placed, func(o *api.Task) bool { return o.ID != t.ID && o.AwaitsStart() }); at >= 0 {
		return &Home{Nodes: []api.NodeID{placed[at].NodeID}} // that node will get the primary
	}
	return cmp.Or(r.plainHome(name, t, placed), &Home{Nodes: able})
}

// Elsewhere returns the hostname of the node with a slot's data, if that is not the given node. It is for a task that
// cannot choose its node. It returns "" if the slot has no data yet, or only a cache.
func (r *Records) Elsewhere(name string, slot int, node api.NodeID) (hostname string) {
	if m := r.mirrors[name]; m != nil && m.Primary.Node != "" {
		if m.Primary.Node == node {
			return ""
		}
		return m.Primary.Hostname
	}
	v := r.Get(name)
	if slot == 0 || r.IsCache(name) || v.keeps(node, slot) {
		return ""
	}
	if c := v.Current(slot); c != nil {
		return c.Hostname
	}
	var unused []api.NodeID // no task of this state has used these copies
	if n := r.stampedFor(v, slot); n != nil {
		unused = []api.NodeID{n.ID}
	} else if slot == 1 && len(v.Copies) == 0 {
		unused = slices.DeleteFunc(slices.Clone(r.Listed(name)), func(id api.NodeID) bool { return v.stampOn(r.snap.Nodes[id]).Number != 0 })
	}
	if len(unused) == 0 || slices.Contains(unused, node) {
		return ""
	}
	return r.snap.Nodes[unused[0]].Hostname
}

func (r *Records) mountsMirror(m api.Mount) bool {
	return m.NamedVolume() && r.mirrors[m.Source] != nil
}

func (r *Records) takesTasks(id api.NodeID) bool { return r.snap.Nodes[id].TakesTasks() }

func (r *Records) plainHome(name string, t *api.Task, placed []*api.Task) *Home {
	if home := r.sharedHome(name, t, placed); home != nil {
		return home
	}
	var own, siblings, others []api.NodeID // of this slot, of the service's other slots, and of other services
	note := func(node api.NodeID, sameService, sameSlot bool) {
		switch {
		case sameService && sameSlot:
			own = append(own, node)
		case sameService:
			siblings = append(siblings, node)
		case r.snap.Nodes[node] != nil:
			others = append(others, node)
		}
	}
	v := r.Get(name)
	for _, c := range v.Copies {
		switch sameService := slices.Contains(c.Services, t.ServiceID); {
		case c.Abandoned:
		case sameService && c.Slot != t.Slot && !r.hasSlot(t.ServiceID, c.Slot, placed): // free to be inherited
		default:
			note(c.Node, sameService, c.Slot == t.Slot)
		}
	}
	var last *api.Task // of the slot
	for _, o := range placed {
		switch {
		case o.ID == t.ID || !o.AwaitsStart():
		case o.ServiceID != t.ServiceID || o.Slot != t.Slot:
			note(o.NodeID, o.ServiceID == t.ServiceID, false)
		case last == nil || o.CompareAge(last) > 0:
			last = o
		}
	}
	if last != nil {
		own = append(own, last.NodeID)
	}
	if len(own) > 0 {
		return r.homeOn(v, own[0])
	}
	if c := r.inherited(v, t, siblings); c != nil {
		return r.homeOn(v, c.Node)
	}
	return r.spare(v, t, others, siblings)
}

// hasSlot reports whether a service still has a slot. After scaling down, a slot above the replicas may keep its task.
func (r *Records) hasSlot(id api.ServiceID, slot int, placed []*api.Task) bool {
	inSlot := func(t *api.Task) bool { return t.ServiceID == id && t.Slot == slot }
	return slot <= r.snap.Services[id].Spec.Replicas || slices.ContainsFunc(placed, inSlot)
}

func (r *Records) homeOn(v *Volume, node api.NodeID) *Home {
	if r.snap.Nodes[node] != nil {
		return &Home{Nodes: []api.NodeID{node}}
	}
	return &Home{Removed: v.Copies[slices.IndexFunc(v.Copies, func(c Copy) bool { return c.Node == node })].Hostname}
}

// inherited returns the copy for a new slot: the current copy of its number, or else the newest copy of a number that
// the service does not have.
func (r *Records) inherited(v *Volume, t *api.Task, siblings []api.NodeID) (best *Copy) {
	if t.Slot != 0 {
		if c := v.Current(t.Slot); c != nil {
			return c
		}
	}
	replicas := r.snap.Services[t.ServiceID].Spec.Replicas
	for i := range v.Copies {
		c := &v.Copies[i]
		if !c.Abandoned && c.Slot > replicas && !slices.Contains(siblings, c.Node) && (best == nil || c.Used > best.Used) {
			best = c
		}
	}
	return best
}

// spare returns the nodes where another service has the volume, or where no task has used it yet.
func (r *Records) spare(v *Volume, t *api.Task, others, siblings []api.NodeID) *Home {
	if n := r.stampedFor(v, t.Slot); n != nil {
		return &Home{Nodes: []api.NodeID{n.ID}}
	}
	nodes := slices.DeleteFunc(slices.Concat(others, r.Listed(v.Name)), func(id api.NodeID) bool {
		reserved := func(c Copy) bool {
			return c.Node == id && !c.Abandoned && c.Slot != 0 && len(c.Services) == 0 && c.Slot != t.Slot
		}
		stamp := v.stampOn(r.snap.Nodes[id])
		replaced := stamp.Latest > stamp.Number && !slices.Contains(others, id) // another service may be starting anew there
		// Another replica goes to this node by its stamp.
		awaited := func(slot int) bool {
			return t.Slot != 0 && !slices.Contains(others, id) && slot <= r.snap.Services[t.ServiceID].Spec.Replicas && isStampedFor(v, r.snap.Nodes[id], slot)
		}
		return slices.Contains(siblings, id) || slices.ContainsFunc(v.Copies, reserved) || replaced || slices.ContainsFunc(stamp.Slots, awaited)
	})
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return &Home{Nodes: slices.Compact(nodes)}
}
