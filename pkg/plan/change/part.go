package change

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A plan is rehearsed without its bystanders. A bystander is a service that the plan does not change, that has nothing
// left to do, and that no rehearsed service is tied to (ties.go). So its tasks stay as they are, and only count on
// their nodes. The result is the same as with the whole state.

// part is the part of the state that a plan can affect, with everything that is still under way.
type part struct {
	snap       *api.Snapshot // before the plan, without the bystanders
	bystanders *api.Snapshot // their running tasks, and all services
	addresses  int           // at least so many are free in the pool
}

// member is a service with all its tasks.
type member struct {
	svc     *api.Service
	tasks   []*api.Task
	volumes []string // see volumesOf
}

// part returns the part of the state that the plan can affect, or nil if that may be all of it.
func (p *Plan) part() *part {
	before := p.in.Snapshot
	if before.Cluster == nil || slices.ContainsFunc(p.Changes, changesNode) || isRebalancing(before) {
		return nil
	}
	rehearsed, bystanders := p.divide()
	if len(bystanders) == 0 {
		return nil
	}
	rest := &api.Snapshot{Services: before.Services, Tasks: map[api.TaskID]*api.Task{}}
	var theirVolumes []string
	for _, m := range bystanders {
		theirVolumes = append(theirVolumes, m.volumes...)
		for _, t := range m.tasks {
			if !t.Status.Removed {
				rest.Tasks[t.ID] = t
			}
		}
	}
	snap := *volume.Without(before, theirVolumes)
	snap.Services, snap.Tasks, snap.Files = map[api.ServiceID]*api.Service{}, map[api.TaskID]*api.Task{}, withoutReleases(before.Files)
	for id := range rehearsed {
		if svc := before.Services[id]; svc != nil {
			snap.Services[id] = svc
		}
		for _, t := range p.storedTasks()[id] {
			snap.Tasks[t.ID] = t
		}
	}
	return &part{snap: &snap, bystanders: rest, addresses: freeAddresses(p.after)}
}

// divide sorts the services into those to rehearse and the bystanders.
func (p *Plan) divide() (rehearsed map[api.ServiceID]bool, bystanders []member) {
	before, changed, tasks := p.in.Snapshot, p.changedServices(), p.storedTasks()
	rehearsed = map[api.ServiceID]bool{}
	bystanders = make([]member, 0, len(before.Services))
	ties, recorded, awaited := newTies(volume.Managed(p.after)), volume.UsedBy(before), awaitedServices(p.after)
	add := func(id api.ServiceID) {
		rehearsed[id] = true
		ties.add(before.Services[id], p.after.Services[id], tasks[id])
	}
	for id := range changed {
		add(id)
	}
	for id := range tasks {
		if before.Services[id] == nil {
			add(id)
		}
	}
	for id, svc := range before.Services {
		switch m := (member{svc: svc, tasks: tasks[id]}); {
		case changed[id]:
		case m.standsStill(p.after, awaited[svc.Spec.Name]):
			m.volumes = volumesOf(before, svc, m.tasks, recorded[id])
			bystanders = append(bystanders, m)
		default:
			add(id)
		}
	}
	if id := witnessOfRoutes(p.after, rehearsed, bystanders); id != "" {
		add(id)
	}
	for known := -1; known != len(rehearsed); {
		known = len(rehearsed)
		bystanders = slices.DeleteFunc(bystanders, func(m member) bool {
			isTied := ties.reach(m)
			if isTied {
				add(m.svc.ID)
			}
			return isTied
		})
	}
	return rehearsed, bystanders
}

// changedServices returns the services that the plan changes, or whose tasks it changes.
func (p *Plan) changedServices() map[api.ServiceID]bool {
	changed := map[api.ServiceID]bool{}
	for _, c := range p.Changes {
		switch {
		case c.Service != nil:
			changed[c.Service.ID] = true
		case c.Task != nil: // a deletion has only the ID
			changed[cmp.Or(p.in.Snapshot.Tasks[c.Task.ID], c.Task).ServiceID] = true
		}
	}
	return changed
}

// standsStill reports whether a service would do nothing in a rehearsal, and only takes room from others.
func (m member) standsStill(snap *api.Snapshot, isAwaited bool) bool {
	if m.svc.Editable() != nil { // the cluster's own: a feature's planner would create it again
		return false
	}
	completes := isAwaited && m.svc.Spec.Restart.Condition != api.RestartAny
	matters := func(t *api.Task) bool {
		return t.Status.NoImage || completes && !t.Status.Removed // other tasks avoid a node that lacks their image
	}
	return orchestrator.Settled(snap, m.svc, m.tasks) && !slices.ContainsFunc(m.tasks, matters)
}

// awaitedServices returns the names of the services whose completion others wait for.
func awaitedServices(snap *api.Snapshot) map[string]bool {
	awaited := map[string]bool{}
	for _, svc := range snap.Services {
		for _, d := range svc.Spec.DependsOn {
			if d.Condition == api.DependencyCompleted {
				awaited[d.Service] = true
			}
		}
	}
	return awaited
}

// withoutReleases returns the files without the history of stacks, which starts and stops no task.
func withoutReleases(files map[api.FileID]*api.File) map[api.FileID]*api.File {
	kept := map[api.FileID]*api.File{}
	for id, f := range files {
		if f.Class != api.ClassRelease {
			kept[id] = f
		}
	}
	return kept
}

func changesNode(c api.Change) bool { return c.Node != nil }

func isRebalancing(snap *api.Snapshot) bool {
	for _, n := range snap.Nodes {
		if n.Rebalance && n.State == api.NodeReady {
			return true
		}
	}
	return false
}

// freeAddresses returns a lower bound of the pool's free addresses. It may be negative.
func freeAddresses(snap *api.Snapshot) int {
	pool, err := netip.ParsePrefix(snap.Cluster.Pool)
	if err != nil || !pool.Addr().Is4() {
		return -1
	}
	const unusable = 3
	used := unusable + len(snap.Services) + len(snap.Tasks) + len(snap.Departing())
	for _, svc := range snap.Services {
		used += len(svc.Kept)
	}
	return 1<<min(32-pool.Bits(), 30) - used
}

// needsWhole reports whether the bystanders may matter after all, once a rehearsal has made these changes. A changed
// node can move their tasks, and they may have the last addresses. The mirrors' planner looks at all tasks if one of its
// own waits for a node.
func (pt *part) needsWhole(r *rehearsal, changes []api.Change) bool {
	if slices.ContainsFunc(changes, changesNode) || r.tasks > pt.addresses {
		return true
	}
	mirrors := api.Mirrors.Encoded(r.snap)
	if len(mirrors) == 0 {
		return false
	}
	isMirror := func(m api.Mount) bool { return mirrors[m.Source] != nil }
	for _, t := range r.snap.Tasks {
		if svc := r.snap.Services[t.ServiceID]; svc != nil && t.IsPending() && slices.ContainsFunc(svc.Spec.Task.Mounts, isMirror) {
			return true
		}
	}
	return false
}
