package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// The record of a copy outlives its data, so that tasks wait for that data. Only a command ends the wait, or the data's
// return. A cache does not wait.

// followLosses lets go of the vanished copies that nobody misses.
func (r *Records) followLosses() {
	for _, v := range r.byName {
		for _, node := range v.nodes() {
			if r.isLostUnmissed(v, node) {
				r.letGo(v, node)
			}
		}
	}
}

func (r *Records) isLostUnmissed(v *Volume, node api.NodeID) bool {
	switch {
	case r.snap.Nodes[node] == nil:
		return r.IsCache(v.Name)
	case r.lossOn(v, node) == NoCause:
		return false
	}
	return r.IsCache(v.Name) || v.isSuperseded(node) || r.wasRemovedOnPurpose(v, node)
}

// isSuperseded reports whether all slots and services that have used a node's copy have gone on with another one.
func (v *Volume) isSuperseded(node api.NodeID) bool {
	return !slices.ContainsFunc(v.Copies, func(c Copy) bool {
		if c.Node != node || c.Abandoned {
			return false
		}
		return c.Slot == 0 || len(c.Services) > 0 || v.Current(c.Slot).Node == node
	})
}

// nodes returns the nodes with copies that are not given up.
func (v *Volume) nodes() (nodes []api.NodeID) {
	for _, c := range v.Copies {
		if !c.Abandoned && !slices.Contains(nodes, c.Node) {
			nodes = append(nodes, c.Node)
		}
	}
	return nodes
}

// wasRemovedOnPurpose reports whether a command such as `docker volume rm` has removed a copy that no service needs.
// The volume of a service that is only stopped looks unused to `docker volume prune`, so that is not enough.
func (r *Records) wasRemovedOnPurpose(v *Volume, node api.NodeID) bool {
	return slices.Contains(r.snap.Nodes[node].Info.RemovedVolumes, v.Name) && !r.isNeeded(v, node)
}

// isNeeded reports whether a service would return to a node's copy.
func (r *Records) isNeeded(v *Volume, node api.NodeID) bool {
	for _, svc := range r.snap.Services {
		returns := func(c Copy) bool { return c.Node == node && !c.Abandoned && returnsTo(svc, &c, r.snap.Nodes[node]) }
		if slices.ContainsFunc(v.Copies, returns) && r.mountsVolume(svc, v.Name) {
			return true
		}
	}
	return false
}

// returnsTo reports whether a service still has a copy's slot. A service that is scaled to 0 keeps all slots.
func returnsTo(svc *api.Service, c *Copy, on *api.Node) bool {
	if c.Slot == 0 { // the record names no services
		_, unmet := svc.Spec.Placement.Unmet(on)
		return !unmet
	}
	isUser := len(c.Services) == 0 || slices.Contains(c.Services, svc.ID) // a new service may not have started yet
	return isUser && (c.Slot <= svc.Spec.Replicas || svc.Spec.Replicas == 0)
}

// mountsVolume reports whether a service has a volume in one of its slots, or would after scaling up.
func (r *Records) mountsVolume(svc *api.Service, name string) bool {
	return slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool {
		return m.NamedVolume() && slices.Contains(NamesOf(r.snap, svc, m.Source), name)
	})
}

// vanishedOn returns the ready nodes that have lost a volume's data.
func (r *Records) vanishedOn(v *Volume) []api.NodeID {
	return slices.DeleteFunc(v.nodes(), func(node api.NodeID) bool { return !r.Loss(v.Name, node).HasVanished() })
}

// letGo ends the wait for a node's vanished data. If the node has a directory in its place, tasks go on with that one.
func (r *Records) letGo(v *Volume, node api.NodeID) {
	loss := r.lossOn(v, node)
	hasDirectory := loss == Unmarked || loss == Older || loss == Missing && r.Device(v.Name) != ""
	if !hasDirectory {
		r.dropCopies(v, node)
		return
	}
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Node == node && !c.Abandoned {
			c.Content, c.Reported = Content{}, loss != Missing
		}
	}
}

// Device returns the disk or the node's directory that a service's volume shows; "" if the engine has the data. Such
// data outlives the engine's volume.
func (r *Records) Device(name string) string {
	for _, svc := range api.Sorted(r.snap.Services) {
		for i := range svc.Spec.Task.Mounts {
			m := &svc.Spec.Task.Mounts[i]
			if device := m.DriverOptions["device"]; device != "" && !m.IsCache() && slices.Contains(NamesOf(r.snap, svc, m.Source), name) {
				return device
			}
		}
	}
	return ""
}

// dropCopies gives up all copies on a node that no longer has the volume.
func (r *Records) dropCopies(v *Volume, node api.NodeID) {
	r.fallBack(v, func(id api.NodeID) bool { return id == node })
	v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return c.Node == node && c.Slot == 0 })
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Node == node {
			c.Reported = true // followNode deletes the record as soon as no task would bring it back
		}
	}
}

// IsCache reports whether all services with a volume call it a cache.
func (r *Records) IsCache(name string) bool {
	if r.caches == nil {
		r.caches = findCaches(r.snap)
	}
	return r.caches[name] && r.mirrors[name] == nil
}

func findCaches(snap *api.Snapshot) map[string]bool {
	caches := map[string]bool{}
	mark := func(isCache bool) {
		for _, svc := range snap.Services {
			for i := range svc.Spec.Task.Mounts {
				m := &svc.Spec.Task.Mounts[i]
				if !m.NamedVolume() || m.IsCache() != isCache {
					continue
				}
				for _, name := range NamesOf(snap, svc, m.Source) {
					caches[name] = isCache
				}
			}
		}
	}
	mark(true)
	if len(caches) > 0 {
		mark(false)
	}
	return caches
}
