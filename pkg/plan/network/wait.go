package network

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Way is how a client reaches a service.
type Way int

const (
	ByPort Way = iota
	ByHostPort
	ByVirtualIP
	ByRoute
)

// ClientWait returns how long a new client waits for a service's next task. With 0, the client gets a task that serves,
// or else is refused. tasks are those of the service, in any state; for a host port, only those of the port's node.
//
// A request on a route first tries all ready tasks, so its wait applies only if none accepts it.
func ClientWait(view *api.Snapshot, svc *api.Service, tasks []*api.Task, way Way) time.Duration {
	tasks = filter(tasks, func(t *api.Task) bool { return !IsSilent(view, t) })
	waits := slices.ContainsFunc(tasks, func(t *api.Task) bool { return promises(view, svc, t, way) })
	if way == ByRoute {
		waits = waits || holdsRequests(view, svc, tasks)
	} else {
		waits = waits && !takeClients(view, tasks, way)
	}
	if !waits {
		return 0
	}
	return svc.Spec.Balance.ClientWait.Limit()
}

// IsSilent reports whether a task gets no new clients, because its machine has been silent for too long.
func IsSilent(view *api.Snapshot, t *api.Task) bool {
	node, svc := view.Nodes[t.NodeID], view.Services[t.ServiceID]
	if node == nil || svc == nil || node.Silence == 0 {
		return false
	}
	return node.Silence >= min(api.SilencePatience, svc.Spec.Balance.ClientWait.Limit())
}

// takeClients reports whether the tasks that a frontend would give a new connection to should get it now.
//
// A starting successor is spared, because it would refuse its clients or give them errors. But the members of a group
// become ready only after they have reached each other, so a virtual IP spares it only for a while.
func takeClients(view *api.Snapshot, tasks []*api.Task, way Way) bool {
	isBackend := takesOutsiders
	if way == ByVirtualIP {
		isBackend = hasProcess
	}
	backends := reached(filter(tasks, func(t *api.Task) bool { return isReachable(view, t) && isBackend(t) }))
	return slices.ContainsFunc(backends, func(t *api.Task) bool {
		switch rankOf(t) {
		case rankStarting:
			return !t.Successor || t.Status.AwaitsPeers
		case rankLeaving, rankClosed, rankStopping:
			return false
		}
		return true
	})
}

// promises reports whether a task shows that its slot will soon have a ready one.
func promises(view *api.Snapshot, svc *api.Service, t *api.Task, way Way) bool {
	if svc == nil || svc.Spec.Mode.Job() {
		return false
	}
	isScaledAway := !svc.Spec.Mode.Global() && t.Slot > svc.Spec.Replicas
	switch {
	case isScaledAway:
		return false
	case t.Absent(): // the leader has created a successor, or there is none
		return false
	case !t.IsWanted():
		return t.Followed && (way != ByHostPort || !isDrained(view.Nodes[t.NodeID]))
	case !t.IsLive(), t.Endpoint.State == api.EndpointGone: // the leader has yet to notice
		return restarts(svc, t)
	case takesOutsiders(t) && view.Nodes[t.NodeID] == nil: // its node was removed
		return true
	}
	return t.Successor && t.Endpoint.State == api.EndpointPending && !t.IsRefused()
}

// Halting returns a task as it would be if the leader had closed its endpoint for the stop signal. The task keeps its
// network and its flows. New clients get other tasks, or wait as they would after the task's end.
func Halting(view *api.Snapshot, t *api.Task) *api.Task {
	halting := *t
	if svc := view.Services[t.ServiceID]; svc != nil && t.IsWanted() {
		halting.Desired, halting.Followed = api.DesiredStop, restarts(svc, t)
	}
	if takesOutsiders(t) {
		halting.Endpoint.State, halting.Endpoint.Closed = api.EndpointDraining, true
	}
	return &halting
}

func isDrained(n *api.Node) bool { return n != nil && n.Availability == api.AvailabilityDrain }

// restarts reports whether the restart policy may replace a task that has just ended.
func restarts(svc *api.Service, t *api.Task) bool {
	switch condition := svc.Spec.Restart.Condition; {
	case t.Status.State == api.TaskShutdown: // with its engine
		return true
	case t.Status.State == api.TaskComplete:
		return condition == api.RestartAny
	default:
		return condition != api.RestartNone
	}
}

// holdsRequests reports whether requests wait although no successor is on its way: for the first task of a slot, for a
// task whose machine may return, and for a task that refuses them or drains during an update.
func holdsRequests(view *api.Snapshot, svc *api.Service, tasks []*api.Task) bool {
	return slices.ContainsFunc(tasks, func(t *api.Task) bool {
		switch {
		case t.Absent():
			return isReachable(view, t)
		case t.Desired == api.DesiredRemove:
			return false
		case !t.IsWanted():
			return svc.Update.Running()
		case !t.IsLive(), t.Endpoint.State == api.EndpointGone:
			return false
		case t.IsReady():
			return svc.Update.Running()
		}
		return !t.IsRefused() && !followsFailure(t, tasks)
	})
}

// followsFailure reports whether the last of the tasks that has ended was of t's version, and has failed.
func followsFailure(t *api.Task, tasks []*api.Task) bool {
	ended := filter(tasks, (*api.Task).HasEnded)
	if len(ended) == 0 {
		return false
	}
	last := slices.MaxFunc(ended, (*api.Task).CompareAge)
	return last.SpecVersion == t.SpecVersion && last.Status.State != api.TaskShutdown && last.Status.State != api.TaskOrphaned
}

// HasLastClients reports whether the stop of a draining task begins a gap in which clients can wait. Its endpoint must
// then be closed before the stop signal.
func HasLastClients(view *api.Snapshot, t *api.Task) bool {
	svc := view.Services[t.ServiceID]
	if svc == nil || t.Endpoint.State != api.EndpointDraining || !t.Endpoint.Addr.IsValid() {
		return false
	}
	var tasks []*api.Task // as they will be: other draining tasks may get their signals at the same time
	for _, o := range view.Tasks {
		if o.ServiceID == svc.ID {
			closed := *o
			closed.Endpoint.Closed = true
			tasks = append(tasks, &closed)
		}
	}
	if svc.VIP.IsValid() && ClientWait(view, svc, tasks, ByVirtualIP) > 0 {
		return true
	}
	return slices.ContainsFunc(svc.Ports, func(p api.Port) bool { return portWait(view, svc, tasks, p, t.NodeID) > 0 })
}

// portWait is ClientWait for a published port of a node.
func portWait(view *api.Snapshot, svc *api.Service, tasks []*api.Task, p api.Port, node api.NodeID) time.Duration {
	switch {
	case p.Protocol != api.TCP:
		return 0
	case p.Host:
		return ClientWait(view, svc, filter(tasks, func(t *api.Task) bool { return t.NodeID == node }), ByHostPort)
	}
	return ClientWait(view, svc, tasks, ByPort)
}
