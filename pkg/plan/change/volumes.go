package change

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// volumeCopy identifies a node's copy of a local volume.
type volumeCopy struct {
	volume string
	node   api.NodeID
	// Anonymous volumes belong to a slot.
	service api.ServiceID
	slot    int
}

// copiesOf returns the local volumes of a task that has a node. Anonymous volumes are known only if the
// task has them already, or inherits them.
func (f *forecast) copiesOf(t *api.Task) (copies []volumeCopy) {
	node := f.before.Nodes[t.NodeID]
	if node == nil || t.IsPending() {
		return nil
	}
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		if name := t.Fill(m.Source, node); m.NamedVolume() && !f.shared.Has(m, name) {
			copies = append(copies, volumeCopy{volume: name, node: node.ID})
		}
	}
	for _, target := range t.Status.AnonymousData().All() {
		if !replacesAnonymous(&t.Spec, target) {
			copies = append(copies, volumeCopy{target, node.ID, t.ServiceID, t.Slot})
		}
	}
	return copies
}

// replacesAnonymous reports whether a spec mounts something other than an anonymous volume at target.
func replacesAnonymous(spec *api.TaskSpec, target string) bool {
	return slices.ContainsFunc(spec.Mounts, func(m api.Mount) bool {
		return path.Clean(m.Target) == path.Clean(target) && (m.Type != api.MountVolume || m.Source != "")
	})
}

// copiesIn returns the copies that the matching tasks of a state have.
func (f *forecast) copiesIn(snap *api.Snapshot, match func(*api.Task) bool) map[volumeCopy]bool {
	copies := make(map[volumeCopy]bool)
	for _, t := range snap.Tasks {
		if match(t) {
			for _, c := range f.copiesOf(t) {
				copies[c] = true
			}
		}
	}
	return copies
}

// volumes lists the copies that new tasks open, and those that no task uses in the end.
func (f *forecast) volumes() (uses []api.VolumeUse) {
	if len(f.events) == 0 {
		return nil
	}
	existed := f.copiesIn(f.before, func(t *api.Task) bool { return !t.Status.Removed })
	used := f.copiesIn(f.snap, (*api.Task).IsLive)
	listed := make(map[api.VolumeUse]bool)
	for _, e := range f.events {
		for _, c := range f.copiesOf(e.task) {
			use := api.VolumeUse{Volume: c.volume, Anonymous: c.service != "", Node: f.hostname(c.node), Service: e.task.ServiceName}
			switch {
			case e.verb == api.StepStop && (used[c] || f.goesOn(c, e.round)):
				continue
			case e.verb == api.StepStop:
				use.Fate = api.VolumeLeft
			case use.Anonymous || existed[c] || f.hasData(c):
				use.Fate = api.VolumeReused
			default:
				use.Fate = api.VolumeEmpty
			}
			if !listed[use] {
				listed[use] = true
				uses = append(uses, use)
			}
		}
	}
	slices.SortStableFunc(uses, func(a, b api.VolumeUse) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Node, b.Node))
	})
	return uses
}

// goesOn reports whether a copy's data may still be in use after its task has stopped in a round: on that node, on the
// other node of a mirror, or in a new named volume.
func (f *forecast) goesOn(c volumeCopy, round int) bool {
	m, _ := api.Mirrors.Get(f.snap, c.volume) // the deploy's check reports the error
	hasSwitched := m != nil && m.Made && m.Primary.Node != c.node
	isImported := c.service != "" && f.plan.isImported(c.service, c.volume)
	mayBeOpened := f.partial || f.opened(c, round)
	return hasSwitched || isImported || mayBeOpened
}

// hasData reports whether a named volume has data on a node before a new task opens it.
func (f *forecast) hasData(c volumeCopy) bool {
	m, _ := api.Mirrors.Get(f.snap, c.volume) // the deploy's check reports the error
	old, _ := api.Mirrors.Get(f.before, c.volume)
	isMirrored := m != nil && old != nil && old.Made
	getsFiles := volume.ImportOf(f.plan.after, c.volume) != nil
	return isMirrored || getsFiles || f.before.Nodes[c.node].Info.HasVolume(c.volume)
}

// opened reports whether a task opens the copy after a round.
func (f *forecast) opened(c volumeCopy, round int) bool {
	return slices.ContainsFunc(f.events, func(e event) bool {
		return e.verb == api.StepStart && e.round > round && slices.Contains(f.copiesOf(e.task), c)
	})
}

// warnLeft warns about data that a service stops using although it goes on, and about anonymous volumes
// that will be removed. A volume that a task waits for has a warning of its own.
func (f *forecast) warnLeft(c *api.Consequences) (warnings []string) {
	for _, use := range c.Volumes {
		if use.Fate != api.VolumeLeft || slices.ContainsFunc(c.Waiting, func(w api.WaitingTask) bool { return w.Service == use.Service && w.Volume != "" }) {
			continue
		}
		svc := f.snap.ServiceByName(use.Service)
		switch {
		case f.plan.hasLapse(LossDatabase, use.Service), f.plan.hasLapse(LossEmpty, use.Service):
		case svc == nil && use.Anonymous:
			warnings = append(warnings, fmt.Sprintf("service %s: its data in the anonymous volume %s on %s is removed after three days", use.Service, use.Volume, use.Node))
		case svc == nil || len(f.live[svc.ID]) == 0 || svc.Spec.Mode.Global() && svc == f.before.Services[svc.ID]:
		case use.Anonymous:
			warnings = append(warnings, fmt.Sprintf("service %[1]s: its data in the anonymous volume %[2]s stays on %[3]s, where no task uses it any more; new tasks start without it. "+
				"To copy the data, find the volume there: docker volume ls --filter label=orch.service=%[1]s", shell.Word(use.Service), use.Volume, use.Node))
		default:
			warnings = append(warnings, fmt.Sprintf("service %s: the data of volume %s stays on %s, where no task uses it any more", use.Service, use.Volume, use.Node))
		}
	}
	return warnings
}
