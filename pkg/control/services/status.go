package services

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/control/internal/pace"
	"github.com/orch-dev/orch/pkg/find"
	"github.com/orch-dev/orch/pkg/orchestrator"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/scheduler"
	"github.com/orch-dev/orch/pkg/wait"
)

// WatchStack sends the status of a stack, now and after every change, until the caller
// ends the stream.
func (s *Server) WatchStack(ctx context.Context, req *api.StackRequest, send func(*api.StackStatus) error) error {
	if rpc.ReadIn(ctx) == api.ReadStale {
		return api.Errorf(api.CodeInvalid, "only the leader knows which changes the nodes have applied: leave out --stale")
	}
	var pacer pace.Pace
	for {
		changed, reported, elected := s.Replica.Changed(), s.Tracker.Changed(), s.Replica.Raft.Changed()
		if !s.Leads() {
			return api.Errorf(api.CodeUnavailable, "this manager is not the leader any more")
		}
		snap, now := s.Replica.Snapshot(), s.Now()
		acked := s.Tracker.Acked(snap, now)
		status := &api.StackStatus{Index: snap.Index, Acked: &acked, Unawaited: s.Tracker.Unawaited(snap, now), NetworkErrors: networkErrors(snap)}
		services := find.Services(snap, req.Stack)
		status.Services, status.Down = statuses(snap, services, acked, now), downNodes(snap)
		noteBlockers(services, status.Services)
		for _, svc := range s.Features.Awaited(snap, services) {
			status.Services = append(status.Services, awaitedStatus(snap, svc, acked, now))
		}
		if err := send(status); err != nil {
			return err
		}
		// The status also changes with time: when a silent node is given up, and when the
		// monitoring of a new task ends.
		next := s.Tracker.NextExpiry(snap, now).Sub(now)
		for i := range status.Services {
			if rest := status.Services[i].MonitorLeft; rest > 0 {
				next = min(next, rest)
			}
		}
		timeUp := time.After(next)
		wait.Sleep(ctx, pacer.Rest(time.Now(), len(snap.Nodes))) // each report of a node is news
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-reported:
		case <-elected: // a leader that is cut off gets neither changes nor reports
		case <-timeUp:
		}
	}
}

// downNodes returns the hostnames of the nodes that are down, sorted.
func downNodes(snap *api.Snapshot) (names []string) {
	for _, n := range snap.Nodes {
		if n.State != api.NodeReady {
			names = append(names, n.Hostname)
		}
	}
	slices.Sort(names)
	return names
}

// statuses returns the status of services. acked is the index that every live node has
// acknowledged.
func statuses(snap *api.Snapshot, services []*api.Service, acked api.Index, now time.Time) []api.ServiceStatus {
	tasks := make(map[api.ServiceID][]*api.Task, len(services))
	for _, svc := range services {
		tasks[svc.ID] = nil
	}
	for _, t := range snap.Tasks {
		if list, isWanted := tasks[t.ServiceID]; isWanted {
			tasks[t.ServiceID] = append(list, t)
		}
	}
	var out []api.ServiceStatus
	for _, svc := range services {
		slices.SortFunc(tasks[svc.ID], func(a, b *api.Task) int { return cmp.Compare(a.ID, b.ID) })
		out = append(out, serviceStatus(snap, svc, tasks[svc.ID], acked, now))
	}
	return out
}

func serviceStatus(snap *api.Snapshot, svc *api.Service, tasks []*api.Task, acked api.Index, now time.Time) api.ServiceStatus {
	if svc.Spec.Job != nil {
		return jobStatus(snap, svc)
	}
	status := api.ServiceStatus{
		Name: svc.Spec.Name, Mode: svc.Spec.Mode, Image: svc.Spec.Task.Image, Unrouted: !svc.Spec.Routed(),
		Ports: svc.Ports, Desired: svc.Spec.Replicas, Update: svc.Update, SpecVersion: svc.SpecVersion,
	}
	slots := countSlots(snap, svc, tasks, acked)
	if svc.Spec.Mode.Global() {
		status.Desired = globalSlots(snap, svc, slots.occupied)
	}
	status.Completed, status.GaveUp = orchestrator.Ended(snap, svc, tasks)
	if status.GaveUp {
		status.Awaiting = snap.Awaiting(svc)
	}
	status.Running, status.UpToDate = len(slots.running), len(slots.current)
	status.Converged = status.UpToDate+status.Completed == status.Desired &&
		len(slots.occupied)+status.Completed == status.Desired && slots.leaving == 0
	status.MonitorLeft = orchestrator.MonitorLeft(svc, tasks, now)
	status.CrashLoops = orchestrator.CrashLoops(svc, tasks, now)
	if svc.Spec.Mode.Job() {
		done := completions(snap, svc, tasks)
		status.Completed, status.MaxConcurrent = len(done), status.Desired
		if svc.Spec.MaxConcurrent > 0 {
			status.MaxConcurrent = min(svc.Spec.MaxConcurrent, status.Desired)
		}
		status.Converged = status.Completed == status.Desired && slots.leaving == 0
		maps.Copy(slots.current, done) // completed slots need no explanation
	}
	if !status.Converged {
		explain(&status, snap, svc, tasks, slots.current)
		status.Restarting = slices.ContainsFunc(tasks, isBeingRestarted)
		status.Stopping = stopping(snap, tasks, now)
		noteProgress(&status, snap, svc, tasks, acked)
	} else if svc.Update.Paused() { // errors of clients can pause an update that has reached all slots
		status.Steady = new(true)
	}
	if u := svc.Update; u != nil && u.Message != "" && (status.Converged || u.Paused() || (u.Running() && !status.Unplaceable)) {
		status.Reason = string(u.State) + ": " + u.Message
	}
	noteCanary(&status, svc, tasks, acked, now)
	return status
}

// slotCounts sorts a service's slots by their active tasks.
type slotCounts struct {
	occupied map[api.SlotKey]bool // has one
	running  map[api.SlotKey]bool // it runs
	current  map[api.SlotKey]bool // it is up to date
	serving  int                  // slots whose task gets clients, in any version
	leaving  int                  // tasks that still run and are, or will be, told to stop
}

func countSlots(snap *api.Snapshot, svc *api.Service, tasks []*api.Task, acked api.Index) slotCounts {
	c := slotCounts{occupied: map[api.SlotKey]bool{}, running: map[api.SlotKey]bool{}, current: map[api.SlotKey]bool{}}
	spreading := rebalancedSlots(tasks)
	for _, t := range tasks {
		slot := t.SlotKey()
		switch {
		case t.Status.State.Terminal(), spreading[slot] && t.IsRefused(): // nobody waits for a move that is postponed
			continue
		case t.Desired != api.DesiredRun:
			c.leaving++
			continue
		case c.occupied[slot] || mustLeave(snap, svc, t):
			c.leaving++
		}
		c.occupied[slot] = true
		if onLostNode(snap, t) {
			continue
		}
		if t.Status.State == api.TaskRunning {
			c.running[slot] = true
		}
		if upToDate(svc, t, acked) {
			c.current[slot] = true
		}
		if serves(svc, t, acked) {
			c.serving++
		}
	}
	return c
}

// rebalancedSlots returns the slots whose running task is to move only to spread the service.
func rebalancedSlots(tasks []*api.Task) map[api.SlotKey]bool {
	slots := map[api.SlotKey]bool{}
	for _, t := range tasks {
		if runs(t) && api.ReasonOf(t.Moving) == api.ReasonRebalanced {
			slots[t.SlotKey()] = true
		}
	}
	return slots
}

func runs(t *api.Task) bool { return t.Desired == api.DesiredRun && t.Status.State == api.TaskRunning }

func isBeingRestarted(t *api.Task) bool {
	return api.ReasonOf(t.Moving) == api.ReasonRestarted && !t.Status.State.Terminal()
}

func mustLeave(snap *api.Snapshot, svc *api.Service, t *api.Task) bool {
	node := snap.Nodes[t.NodeID]
	return isBeingRestarted(t) || orchestrator.Unfit(svc, node) != "" || snap.HoldOn(t, node) != ""
}

// noteProgress says how far an update that has not ended can get.
func noteProgress(status *api.ServiceStatus, snap *api.Snapshot, svc *api.Service, tasks []*api.Task, acked api.Index) {
	waits := ""
	if svc.Update.Running() && !orchestrator.Begun(svc, tasks) {
		waits = scheduler.Waits(snap, svc)
	}
	if waits == "" && !svc.Update.Paused() {
		if status.Unplaceable {
			status.Passed = orchestrator.Passed(svc, tasks)
		}
		return
	}
	status.Reason = cmp.Or(waits, status.Reason)
	slots := countSlots(snap, svc, withoutUnfinishedSuccessors(svc, tasks), acked)
	surplus := len(slots.occupied) + status.Completed - status.Desired
	if surplus > 0 && slices.ContainsFunc(tasks, orchestrator.OutlastsScaleDown) {
		surplus--
	}
	status.Steady = new(slots.serving == len(slots.occupied) && surplus == 0 && slots.leaving == 0)
	isOldSingleton := func(t *api.Task) bool { return runs(t) && t.Spec.Singleton && t.SpecVersion < svc.SpecVersion }
	status.HeldAtOne = surplus < 0 && slices.ContainsFunc(tasks, isOldSingleton)
}

// withoutUnfinishedSuccessors leaves out the new tasks that do not run yet, and whose slot's old task still does. They may
// hang for as long as the update is paused.
func withoutUnfinishedSuccessors(svc *api.Service, tasks []*api.Task) []*api.Task {
	hasOld := map[api.SlotKey]bool{}
	for _, t := range tasks {
		if runs(t) && t.SpecVersion < svc.SpecVersion {
			hasOld[t.SlotKey()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool {
		return hasOld[t.SlotKey()] && t.SpecVersion == svc.SpecVersion && !runs(t)
	})
}

// onLostNode reports whether a task's node is down or removed. A singleton's task keeps its state until the node's fence has ended it.
func onLostNode(snap *api.Snapshot, t *api.Task) bool {
	n := snap.Nodes[t.NodeID]
	return t.NodeID != "" && t.Status.State == api.TaskRunning && (n == nil || n.State == api.NodeDown)
}

// noteCanary adds the state of a canary that waits for its promotion.
func noteCanary(status *api.ServiceStatus, svc *api.Service, tasks []*api.Task, acked api.Index, now time.Time) {
	canary, monitorLeft := orchestrator.CanaryOf(svc, tasks, acked, now)
	status.Canary, status.MonitorLeft = canary, max(status.MonitorLeft, monitorLeft)
	if canary != nil && canary.Serves {
		status.Reason = cmp.Or(status.Reason, "the canary gets "+canary.String())
	}
}

// upToDate reports whether a task serves, and runs the current spec.
func upToDate(svc *api.Service, t *api.Task, acked api.Index) bool {
	return t.SpecVersion == svc.SpecVersion && serves(svc, t, acked)
}

// serves reports whether every live node sends traffic to a task. A worker between two runs counts too, unless
// something holds up the next run.
func serves(svc *api.Service, t *api.Task, acked api.Index) bool {
	getsClients := t.Status.State == api.TaskRunning && t.Endpoint.State == api.EndpointReady && t.Endpoint.Since <= acked
	return getsClients || (t.BetweenRuns(svc) && !scheduler.Unplaceable(t) && t.Status.Message == "")
}

// globalSlots counts the slots that a global service has or will have: one on each ready
// node that suits it. A paused node counts only if it already has a task. Occupied are the slots with
// an active task.
func globalSlots(snap *api.Snapshot, svc *api.Service, occupied map[api.SlotKey]bool) int {
	n := 0
	for _, node := range snap.Nodes {
		paused := node.Availability != api.AvailabilityDrain && occupied[api.SlotKey{Node: node.ID}]
		if orchestrator.Eligible(svc, node) && (node.TakesTasksOf(svc) || paused) {
			n++
		}
	}
	return n
}

// completions returns the slots of a job in which a task of the current spec has completed.
func completions(snap *api.Snapshot, job *api.Service, tasks []*api.Task) map[api.SlotKey]bool {
	done := make(map[api.SlotKey]bool)
	for _, t := range tasks {
		if t.Completed(job) && orchestrator.HasSlot(snap, job, t) {
			done[t.SlotKey()] = true
		}
	}
	return done
}

// awaitedStatus returns the status of a feature's service that a stack needs. The stack waits until the service
// runs, but not for an update of the service.
func awaitedStatus(snap *api.Snapshot, svc *api.Service, acked api.Index, now time.Time) api.ServiceStatus {
	status := serviceStatus(snap, svc, find.Tasks(snap, svc.ID), acked, now)
	status.Converged = status.UpToDate == status.Desired || svc.Update.Running() && status.Running == status.Desired
	status.Update, status.MonitorLeft = nil, 0
	return status
}
