package volume

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// PlanForget stops tasks from waiting for a volume's data. It gives up the first of these that the volume has:
//
//   - data that has vanished from ready nodes
//   - the copies on nodes that are removed, down, paused or drained
//   - all copies that no task uses
func PlanForget(snap *api.Snapshot, volume string) ([]api.Change, *api.ForgetVolumeResponse, error) {
	r := Read(snap)
	if v := ImportOf(snap, volume); v != nil && !IsReady(snap, v.Node) && r.hasCopyBeside(v) {
		return giveUpImport(snap, v), &api.ForgetVolumeResponse{Forgotten: []string{v.Hostname}}, nil
	}
	if m := r.mirrors[volume]; m != nil && InDoubt(snap, m) {
		return r.forgetInDoubt(m)
	} else if HasSpare(snap, m) {
		return nil, nil, api.Errorf(api.CodeConflict, "volume %s has a current copy on %s: `orch volume move %[1]s --node %[2]s` goes on there", shell.Word(volume), shell.Word(m.Second.Hostname))
	}
	v := r.edit(volume)
	if vanished := r.vanishedOn(v); len(vanished) > 0 {
		return r.forgetVanished(v, vanished)
	}
	if r.awaitsRetired(v) && len(r.Listed(volume)) == 0 {
		return r.forgetRetired(v, r.Retired(volume))
	}
	if len(v.Copies) == 0 && r.JudgeEmptyStart(volume).Cause == MovedBefore {
		return r.forgetEarlierCluster(v)
	}
	for _, id := range r.Listed(volume) { // no task has used these copies, so their Used is 0
		v.put(Copy{VolumeCopy: api.VolumeCopy{Node: id, Hostname: snap.Nodes[id].Hostname, Slot: 1, Reported: true}})
	}
	v.sortCopies()
	users := usersOf(snap, volume)
	var away []api.NodeID
	idle := r.markedFor(v, r.slotsWithUnknownData(v))
	known := slices.Clone(idle)
	for _, c := range v.Copies {
		if c.Abandoned || c.Slot == 0 {
			continue
		}
		known = append(known, c.Node)
		n := snap.Nodes[c.Node]
		if n == nil || n.State != api.NodeReady || n.Availability != api.AvailabilityActive {
			away = append(away, c.Node)
		} else if users[c.Node] == "" {
			idle = append(idle, c.Node)
		}
	}
	if len(away) == 0 {
		away, idle = idle, nil
	}
	switch {
	case len(known) == 0:
		return nil, nil, api.Errorf(api.CodeNotFound, "no task waits for a volume %q: `orch why TASK` names the volume that a task waits for", volume)
	case len(away) == 0:
		n := snap.Nodes[known[0]]
		return nil, nil, api.Errorf(api.CodeConflict, "volume %s is in use by %s on node %s: remove the service first, or drain the node", volume, users[n.ID], n.Hostname)
	}
	res := &api.ForgetVolumeResponse{}
	for _, c := range v.Copies {
		if slices.Contains(away, c.Node) {
			res.Forgotten = append(res.Forgotten, c.Hostname)
		} else if slices.Contains(idle, c.Node) {
			res.Left = append(res.Left, c.Hostname)
		}
	}
	res.Forgotten, res.Left = slices.Compact(res.Forgotten), slices.Compact(res.Left) // copies are sorted by node
	ended := r.giveUp(v, func(id api.NodeID) bool { return slices.Contains(away, id) })
	v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return c.Used == 0 && c.Slot != 0 })
	r.forgetReplaced(v)
	return append(ended, r.changes()...), res, nil
}

// forgetInDoubt is PlanForget for a mirror in doubt. Without a copy of the mirror, the tasks go on with a plain volume of
// its name if a node has one: the mirror may have become plain since.
func (r *Records) forgetInDoubt(m *api.Mirror) ([]api.Change, *api.ForgetVolumeResponse, error) {
	if changes, res, err := forgetUnheard(r.snap, *m); res != nil || err != nil {
		return changes, res, err
	}
	v := r.edit(m.Volume)
	hasPlain := func(id api.NodeID) bool {
		return IsReady(r.snap, id) && r.snap.Nodes[id].Info.HasVolume(v.Name) && m.Seen[id].ID == ""
	}
	r.fallBack(v, func(id api.NodeID) bool { return !hasPlain(id) })
	for i := range v.Copies { // the volume may be empty, and then its last backup must not expire
		v.Copies[i].Content = Content{}
	}
	changes := append(r.giveUpMirror(v), r.changes()...)
	res := &api.ForgetVolumeResponse{Forgotten: []string{cmp.Or(m.Primary.Hostname, "other nodes")}}
	after := Read(r.snap.With(changes))
	for _, id := range slices.Concat(after.Get(v.Name).nodes(), after.Listed(v.Name)) {
		if hasPlain(id) {
			res.Left = append(res.Left, r.snap.Nodes[id].Hostname)
		}
	}
	return changes, res, nil
}

// forgetVanished is PlanForget for data that has vanished from these nodes.
func (r *Records) forgetVanished(v *Volume, nodes []api.NodeID) ([]api.Change, *api.ForgetVolumeResponse, error) {
	res, before := &api.ForgetVolumeResponse{}, v.clone()
	for _, node := range nodes {
		res.Forgotten = append(res.Forgotten, r.snap.Nodes[node].Hostname)
		r.letGo(v, node)
	}
	r.forgetReplaced(v)
	for _, c := range before.Copies {
		next := v.Current(c.Slot)
		if slices.Contains(nodes, c.Node) && c.Slot != 0 && next != nil && !slices.Contains(res.Left, next.Hostname) {
			res.Left = append(res.Left, next.Hostname)
		}
	}
	return append(r.giveUpMirror(v), r.changes()...), res, nil
}

// forgetReplaced gives up the copies whose stamps tell about unknown data of slots that have no copy any more. Otherwise
// their tasks would go on waiting, now for that data.
func (r *Records) forgetReplaced(v *Volume) {
	before, lasting := v.clone(), v.clone()
	lasting.Copies = slices.DeleteFunc(lasting.Copies, func(c Copy) bool { return c.Abandoned && r.snap.Nodes[c.Node] == nil }) // see followNode
	unknown := r.slotsWithUnknownData(lasting)
	awaits := func(slot int) bool { return slices.Contains(unknown, slot) && v.Current(slot) == nil }
	marked := r.markedFor(lasting, slices.DeleteFunc(slices.Clone(unknown), func(slot int) bool { return !awaits(slot) }))
	r.abandon(v, func(c *Copy) bool { return slices.Contains(marked, c.Node) })
	for _, id := range r.Listed(v.Name) {
		n := r.snap.Nodes[id]
		if stamp := before.stampOn(n); stamp.Latest > stamp.Number && slices.ContainsFunc(stamp.Slots, awaits) && v.find(id, 1) == nil {
			v.put(Copy{VolumeCopy: api.VolumeCopy{Node: id, Hostname: n.Hostname, Slot: 1, Used: 1, Reported: true, Abandoned: true}})
			v.find(id, 1).giveUpMark(n)
		}
	}
}

// markedFor returns those of markedSince whose stamps are about one of these slots.
func (r *Records) markedFor(v *Volume, slots []int) []api.NodeID {
	isAwaited := func(slot int) bool { return slices.Contains(slots, slot) }
	return slices.DeleteFunc(r.markedSince(v), func(id api.NodeID) bool {
		return !slices.ContainsFunc(r.snap.Nodes[id].Info.Stamps[v.Name].Slots, isAwaited)
	})
}

// forgetEarlierCluster is PlanForget for a volume whose newest data only the stamps of an earlier cluster tell about. The
// copies without such a stamp stay: one may have that data, copied by hand or on a node that reports no foreign stamps.
func (r *Records) forgetEarlierCluster(v *Volume) ([]api.Change, *api.ForgetVolumeResponse, error) {
	res := &api.ForgetVolumeResponse{}
	r.forgetReplaced(v)
	for _, id := range r.Listed(v.Name) {
		if hostname := r.snap.Nodes[id].Hostname; v.find(id, 1) != nil {
			res.Forgotten = append(res.Forgotten, hostname)
		} else {
			res.Left = append(res.Left, hostname)
		}
	}
	return r.changes(), res, nil
}

// forgetRetired is PlanForget for a volume that has only the files of former mirrors. An abandoned copy records the
// user's choice until a task has started.
func (r *Records) forgetRetired(v *Volume, retired []RetiredCopy) ([]api.Change, *api.ForgetVolumeResponse, error) {
	res := &api.ForgetVolumeResponse{}
	for _, old := range retired {
		res.Forgotten = append(res.Forgotten, old.Node.Hostname)
		v.waive(old.Node)
	}
	return r.changes(), res, nil
}

// waive records that a user does not want the retired copy of a node.
func (v *Volume) waive(n *api.Node) {
	v.put(Copy{VolumeCopy: api.VolumeCopy{Node: n.ID, Hostname: n.Hostname, Slot: 1, Used: 1, Abandoned: true}})
}

// isWaiver reports whether waive has made a record. followNode deletes it when the volume has new data.
func (c *Copy) isWaiver() bool {
	return c.Abandoned && c.Used == 1 && !c.Reported && c.Generation.Number == 0
}

// usersOf returns the name of a task that uses the volume, by node.
func usersOf(snap *api.Snapshot, volume string) map[api.NodeID]string {
	users := map[api.NodeID]string{}
	for _, t := range snap.Tasks {
		if t.IsLive() && snap.Nodes[t.NodeID] != nil && Mounts(snap, t, volume) {
			users[t.NodeID] = max(users[t.NodeID], snap.TaskName(t))
		}
	}
	return users
}

// Mounts reports whether a task has a named volume on its node.
func Mounts(snap *api.Snapshot, t *api.Task, name string) bool {
	return slices.ContainsFunc(t.Spec.Mounts, func(m api.Mount) bool { return m.NamedVolume() && t.Fill(m.Source, snap.Nodes[t.NodeID]) == name })
}
