package volume

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Copies returns the up-to-date value of Cluster.Volumes.
func Copies(snap *api.Snapshot) []api.VolumeCopy { return Read(snap).copies() }

func (r *Records) copies() (list []api.VolumeCopy) {
	for _, v := range r.All() {
		v.sortCopies()
		for _, c := range v.Copies {
			if c.Slot != 0 {
				list = append(list, c.VolumeCopy)
			}
		}
	}
	return list
}

func (v *Volume) sortCopies() {
	slices.SortFunc(v.Copies, func(a, b Copy) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Slot, b.Slot)) })
}

// find returns a slot's copy on a node, or nil.
func (v *Volume) find(node api.NodeID, slot int) *Copy {
	if i := slices.IndexFunc(v.Copies, func(c Copy) bool { return c.Node == node && c.Slot == slot }); i >= 0 {
		return &v.Copies[i]
	}
	return nil
}

// put adds a copy, in place of the slot's copy on the same node.
func (v *Volume) put(c Copy) {
	c.Volume = v.Name
	if old := v.find(c.Node, c.Slot); old != nil {
		*old = c
	} else {
		v.Copies = append(v.Copies, c)
	}
}

// Current returns the copy that a replica has used last, or nil.
func (v *Volume) Current(slot int) (current *Copy) {
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Slot == slot && !c.Abandoned && (current == nil || c.Used > current.Used) {
			current = c
		}
	}
	return current
}

// place identifies a copy.
type place struct {
	volume string
	node   api.NodeID
	slot   int
}

// followTasks adds the copies that tasks have used, and removes the abandoned copies that no longer exist.
func (r *Records) followTasks() {
	uses, shared := r.uses()
	mounted := map[place]bool{} // a task in the state has had the copy
	for _, u := range uses {
		mounted[u.place] = true
		if r.IsMirrored(u.volume) && r.mirrors[u.volume].Primary.Node != u.node {
			r.edit(u.volume).noteFormerPrimary(u)
		} else if !u.task.Status.Removed || r.snap.Nodes[u.node].Info.HasVolume(u.volume) { // else it may have been removed since
			r.edit(u.volume).noteUse(u, r.outlivesForget(u))
		}
	}
	for name, v := range r.byName {
		r.followRejoins(v)
		kept := v.Copies[:0]
		for _, c := range slices.Clone(v.Copies) {
			if !shared[name] && r.followNode(&c, v, mounted) {
				kept = append(kept, c)
			}
		}
		v.Copies = kept
		v.sortCopies()
	}
}

// use is a task that may have written to a copy.
type use struct {
	place
	task *api.Task
}

// uses returns the uses of local volumes, oldest first, and the names of the volumes that nodes share.
func (r *Records) uses() (uses []use, shared map[string]bool) {
	known := r.snap.SharedVolumes()
	shared = map[string]bool{}
	for name := range known.Nodes {
		shared[name] = true
	}
	for _, t := range r.snap.Tasks {
		if len(t.Spec.Mounts) == 0 || r.snap.Nodes[t.NodeID] == nil || !t.HasStarted() {
			continue
		}
		for i := range t.Spec.Mounts {
			m := &t.Spec.Mounts[i]
			switch at, lasts := placeOf(t, m, r.snap.Nodes[t.NodeID]); {
			case !lasts:
			case known.Has(m, at.volume):
				shared[at.volume] = true
			default:
				uses = append(uses, use{at, t})
			}
		}
	}
	slices.SortFunc(uses, func(a, b use) int {
		return cmp.Or(cmp.Compare(a.task.Meta.Created, b.task.Meta.Created), a.task.CompareAge(b.task))
	})
	return uses, shared
}

// placeOf returns the copy of a task's mount. It returns false if later tasks do not need the volume: it is
// anonymous or a scratch volume, or its name depends on the task.
func placeOf(t *api.Task, m *api.Mount, on *api.Node) (at place, lasts bool) {
	if !m.NamedVolume() || strings.Contains(m.Source, "Task.ID") || strings.HasPrefix(m.Source, api.ScratchPrefix) {
		return place{}, false
	}
	if name := t.Fill(m.Source, nil); !strings.Contains(name, "{{") {
		return place{name, on.ID, t.Slot}, true
	}
	name := t.Fill(m.Source, on)
	return place{name, on.ID, 0}, !strings.Contains(name, "{{")
}

// outlivesForget reports whether a task goes on with a copy that the user has given up while its node was away. Nothing
// has replaced the task or the copy, so the copy gets new data.
func (r *Records) outlivesForget(u use) bool {
	v, t := r.Get(u.volume), u.task
	c := v.find(u.node, u.slot)
	if c == nil || !c.Abandoned || !c.Left.IsZero() {
		return false
	}
	goesOn := t.IsUp() && r.snap.Nodes[u.node].TakesTasks()
	return goesOn && v.Current(u.slot) == nil && !r.IsMirrored(u.volume)
}

// noteUse records a use. A task from before a copy was abandoned brings the copy back only if it goes on.
func (v *Volume) noteUse(u use, goesOn bool) {
	created, service := u.task.Meta.Created, u.task.ServiceID
	if c := v.find(u.node, u.slot); c == nil || c.Abandoned && created > c.Used || goesOn {
		next := Copy{VolumeCopy: api.VolumeCopy{Node: u.node, Slot: u.slot, Used: created}}
		if i := slices.IndexFunc(v.Copies, func(o Copy) bool { return o.Node == u.node && !o.Abandoned }); i >= 0 {
			next.Content = v.Copies[i].Content // the same directory
			next.Known = numberAt(u.task.CreatedAt)
		}
		v.put(next)
	}
	if v.Policy == nil {
		v.Owner = cmp.Or(v.Owner, u.task.Stack)
	}
	used := v.find(u.node, u.slot)
	if u.slot == 0 || used.Abandoned {
		return
	}
	used.Used = max(used.Used, created)
	for i := range v.Copies {
		switch c := &v.Copies[i]; {
		case c == used && !slices.Contains(c.Services, service):
			c.Services = slices.Sorted(slices.Values(append(slices.Clone(c.Services), service)))
		case c != used && c.Slot == u.slot:
			c.dropServices(func(id api.ServiceID) bool { return id == service })
		}
	}
}

// dropServices does not change the list in place, because the stored record shares it.
func (c *Copy) dropServices(drop func(api.ServiceID) bool) {
	if slices.ContainsFunc(c.Services, drop) {
		if c.Services = slices.DeleteFunc(slices.Clone(c.Services), drop); len(c.Services) == 0 {
			c.Services = nil
		}
	}
}

// followNode updates a copy from its node's report. It returns false if the copy is given up and gone. Such a copy stays
// while the state has a task that has used it, because noteUse would otherwise add it again.
func (r *Records) followNode(c *Copy, v *Volume, mounted map[place]bool) bool {
	c.dropServices(func(id api.ServiceID) bool { return r.snap.Services[id] == nil })
	if r.IsMirrored(v.Name) && !c.Abandoned {
		return true
	}
	n := r.snap.Nodes[c.Node]
	if n == nil {
		return !c.Abandoned && c.Slot != 0
	}
	if c.isWaiver() && (r.IsMirrored(v.Name) || slices.ContainsFunc(v.Copies, func(o Copy) bool { return !o.Abandoned && o.wasSeen() })) {
		return false
	}
	c.Hostname, c.Reported = n.Hostname, c.Reported || n.Info.HasVolume(c.Volume)
	gone := c.Reported && n.Info.LacksVolume(c.Volume)
	return !gone || !c.Abandoned || mounted[place{c.Volume, c.Node, c.Slot}]
}

// Listed returns the nodes that list a volume although no task has used it there, sorted by ID.
func (r *Records) Listed(name string) []api.NodeID { return r.listings()[name] }

// ListedNames returns the names of the volumes for which Listed has nodes.
func (r *Records) ListedNames() []string { return api.SortedKeys(r.listings()) }

func (r *Records) listings() map[string][]api.NodeID {
	if r.listed != nil {
		return r.listed
	}
	r.listed = map[string][]api.NodeID{}
	for _, n := range api.Sorted(r.snap.Nodes) {
		for _, name := range n.Info.Volumes {
			if v := r.byName[name]; v == nil || !r.IsMirrored(name) && !slices.ContainsFunc(v.Copies, func(c Copy) bool { return c.Node == n.ID }) {
				r.listed[name] = append(r.listed[name], n.ID)
			}
		}
	}
	return r.listed
}

// abandon marks the selected copies of replicas, so that no task waits for them. A task that uses one at present
// does not undo that while its node is away.
func (r *Records) abandon(v *Volume, selected func(*Copy) bool) {
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Slot != 0 && selected(c) {
			c.Abandoned, c.Used, c.Services = true, r.lastPlaced(c), nil
			c.giveUpMark(r.snap.Nodes[c.Node])
		}
	}
}

// lastPlaced returns the new value of Used for a copy that is being abandoned. The value is older than the slot's
// waiting tasks. So if such a task starts on the copy, the copy becomes current again. It is 1 if no task has had the copy.
func (r *Records) lastPlaced(c *Copy) api.Index {
	last, waits := max(c.Used, 1), false
	for _, t := range r.snap.Tasks {
		switch {
		case t.Slot != c.Slot || !Mounts(r.snap, t, c.Volume):
		case t.IsPending():
			waits = true
		case t.NodeID == c.Node:
			last = max(last, t.Meta.Created)
		}
	}
	if waits || c.Used == 0 {
		return last
	}
	return r.snap.Index
}
