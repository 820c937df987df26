package reboot

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// recoveryTime is how long a service may still count as failing after its dependency has returned. Crash loops and the
// share of 5xx responses look back for about a minute.
const recoveryTime = 2 * time.Minute

// Effects returns what the reboots do to services. Services that they leave alone are missing.
func (p Planned) Effects() map[api.ServiceID]api.RebootEffects {
	effects := map[api.ServiceID]api.RebootEffects{}
	if len(p.windows) == 0 {
		return effects
	}
	tasksOf := find.TasksByService(p.snap)
	interrupted := map[string]bool{}
	for id, moved := range p.movedTasks() {
		svc, tasks := p.snap.Services[id], tasksOf[id]
		if p.lacksOnlyMoved(tasks, moved) {
			effects[id] = api.RebootEffects{Displaced: true}
		}
		if !slices.ContainsFunc(tasks, p.hasServedLong) {
			interrupted[svc.Spec.Name] = true
		}
	}
	dependencies := dependenciesIn(p.snap)
	for id, svc := range p.snap.Services {
		lacks := slices.ContainsFunc(dependencies.of(svc.Spec.Name), func(name string) bool { return interrupted[name] })
		if lacks && !p.failedBefore(id) {
			effects[id] = api.RebootEffects{Displaced: effects[id].Displaced, LacksDependency: true}
		}
	}
	return effects
}

// failedBefore reports whether a service had a crash loop of its own when one of the reboots began.
func (p Planned) failedBefore(id api.ServiceID) bool {
	for _, w := range p.windows {
		if slices.Contains(w.Failing, id) {
			return true
		}
	}
	return false
}

// movedTask is a task that a reboot stops or replaces.
type movedTask struct {
	formerTask
	node api.NodeID
}

func (m movedTask) sharesSlot(t *api.Task) bool {
	return t.Slot == m.Slot && (t.Slot != 0 || t.NodeID == m.node)
}

// movedTasks returns the tasks of all windows, by the services that still exist.
func (p Planned) movedTasks() map[api.ServiceID][]movedTask {
	moved := map[api.ServiceID][]movedTask{}
	for id, w := range p.windows {
		for _, t := range w.Tasks {
			if p.snap.Services[t.Service] != nil {
				moved[t.Service] = append(moved[t.Service], movedTask{t, id})
			}
		}
	}
	return moved
}

// lacksOnlyMoved reports whether a service waits for a task because of a reboot, and for none for another reason.
func (p Planned) lacksOnlyMoved(tasks []*api.Task, moved []movedTask) bool {
	open := slices.DeleteFunc(slices.Clone(moved), func(m movedTask) bool { return p.isReplaced(m, tasks) })
	lacks := len(open) > 0
	for _, t := range tasks {
		switch {
		case t.HasEnded(), !t.IsWanted(), p.runsOn(t):
		case slices.ContainsFunc(open, func(m movedTask) bool { return m.sharesSlot(t) }):
		case p.Concerns(t.NodeID): // the service spreads to the node again
			lacks = true
		default:
			return false
		}
	}
	return lacks
}

// isReplaced reports whether the reboot is over for a slot. A later loss of the slot's task has another cause.
func (p Planned) isReplaced(m movedTask, tasks []*api.Task) bool {
	return slices.ContainsFunc(tasks, func(t *api.Task) bool {
		hasSucceeded := t.Meta.Created > m.Created && !t.ReadySince.IsZero()
		return m.sharesSlot(t) && (hasSucceeded || p.runsOn(t))
	})
}

// runsOn reports whether a task runs, and no reboot is about to stop it.
func (p Planned) runsOn(t *api.Task) bool {
	return p.runsOnReadyNode(t) && t.IsWanted() && !p.Reboots(t.NodeID)
}

func (p Planned) runsOnReadyNode(t *api.Task) bool {
	return t.IsRunning() && volume.IsReady(p.snap, t.NodeID)
}

func (p Planned) hasServedLong(t *api.Task) bool {
	return p.runsOnReadyNode(t) && !ShutsDown(p.snap, t.NodeID) && p.now.Sub(t.ReadySince).Abs() >= recoveryTime
}

// dependencies has the depends_on of services, by their names.
type dependencies map[string][]api.Dependency

func dependenciesIn(snap *api.Snapshot) dependencies {
	all := dependencies{}
	for _, svc := range snap.Services {
		all[svc.Spec.Name] = svc.Spec.DependsOn
	}
	return all
}

// of returns the names of the services that a service depends on, also through others.
func (all dependencies) of(service string) (names []string) {
	for queue := []string{service}; len(queue) > 0; queue = queue[1:] {
		for _, d := range all[queue[0]] {
			if !slices.Contains(names, d.Service) {
				names = append(names, d.Service)
				queue = append(queue, d.Service)
			}
		}
	}
	return names
}
