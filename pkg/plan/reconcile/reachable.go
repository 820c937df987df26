package reconcile

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// demandReachable sets MustBeReachable, Debut or OpensNoPort in the tasks that the changes create. snap is the state before the changes.
func demandReachable(snap *api.Snapshot, changes []api.Change) {
	created := map[api.ServiceID][]*api.Task{}
	for _, c := range changes {
		isNew := c.Task != nil && !c.Delete && snap.Tasks[c.Task.ID] == nil
		if isNew && mayBeJudged(snap.Services[c.Task.ServiceID], c.Task) {
			created[c.Task.ServiceID] = append(created[c.Task.ServiceID], c.Task)
		}
	}
	if len(created) == 0 {
		return
	}
	earlier := map[api.ServiceID][]*api.Task{}
	for _, t := range snap.Tasks {
		if created[t.ServiceID] != nil {
			earlier[t.ServiceID] = append(earlier[t.ServiceID], t)
		}
	}
	sidecars := snap.Sidecars()
	for id, tasks := range created {
		svc := snap.Services[id]
		for _, t := range tasks {
			t.OpensNoPort = openedNoPort(earlier[id], t)
		}
		if len(sidecars[svc.Spec.Name]) > 0 { // a sidecar may pass the clients on
			continue
		}
		debut := hasClients(svc) && neverReady(earlier[id])
		demands := updates(svc) && servedClients(earlier[id])
		started := startedSlots(svc, earlier[id])
		for _, t := range tasks {
			t.Debut = debut
			t.MustBeReachable = demands && !started[t.SlotKey()]
		}
	}
}

// mayBeJudged reports whether a new task can get one of the marks. svc may be nil.
func mayBeJudged(svc *api.Service, t *api.Task) bool {
	return svc != nil && t.SpecVersion == svc.SpecVersion && t.Spec.NetworkMode == ""
}

// hasClients reports whether a service has published ports or routes.
func hasClients(svc *api.Service) bool { return len(svc.Spec.Ports) > 0 || svc.Spec.Routed() }

// updates reports whether a service has an unfinished update that is no rollback. A paused update counts, because it
// would end if a restarted task became ready.
func updates(svc *api.Service) bool {
	unfinished := svc.Update.Running() || svc.Update.Paused()
	return unfinished && !svc.Update.IsRollback()
}

// neverReady reports whether no task of a service has been ready. A task without Debut has followed a ready one, which
// may be deleted by now.
func neverReady(tasks []*api.Task) bool {
	return !slices.ContainsFunc(tasks, func(t *api.Task) bool { return !t.Debut || !t.ReadySince.IsZero() })
}

// servedClients reports whether a service has listened for clients. The newest task that knows decides. A task that
// had to be reachable knows it too: the tasks that have served may be deleted after many failed attempts.
func servedClients(tasks []*api.Task) bool {
	var newest *api.Task
	for _, t := range tasks {
		knows := t.Status.Listens != "" && t.Status.Listens != api.ListensNowhere || t.MustBeReachable
		if knows && (newest == nil || t.CompareAge(newest) > 0) {
			newest = t
		}
	}
	return newest != nil && (newest.MustBeReachable || newest.Status.Listens == api.ListensForClients)
}

// openedNoPort returns Task.OpensNoPort for a task that follows some others.
func openedNoPort(earlier []*api.Task, next *api.Task) bool {
	ready := slices.DeleteFunc(slices.Clone(earlier), func(t *api.Task) bool { return t.ReadySince.IsZero() })
	if len(ready) == 0 {
		return false
	}
	last := slices.MaxFunc(ready, (*api.Task).CompareAge)
	return last.Status.Listens == api.ListensNowhere && slices.Equal(last.Spec.Command, next.Spec.Command) && slices.Equal(last.Spec.Entrypoint, next.Spec.Entrypoint)
}

// startedSlots returns the slots in which a task of the current spec has been ready. Their next tasks are healing.
func startedSlots(svc *api.Service, tasks []*api.Task) map[api.SlotKey]bool {
	started := map[api.SlotKey]bool{}
	for _, t := range tasks {
		if t.SpecVersion == svc.SpecVersion && !t.ReadySince.IsZero() {
			started[t.SlotKey()] = true
		}
	}
	return started
}
