package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// eventsRest is the pause between two messages of a stream.
	eventsRest = 100 * time.Millisecond
	// eventsLook is how often a stream checks that this manager is still the leader, and looks at the
	// audit trail. A manager that is cut off receives no changes that could wake the stream.
	eventsLook = time.Second
	// eventsTime is how long a caller may take to receive a message. Slow callers miss
	// nothing: the next message continues from the store's history.
	eventsTime = time.Minute
)

// Events streams what happens in the cluster, until the caller ends the stream. The first
// message comes at once. It has the index from which another manager can continue.
func (s *Server) Events(ctx context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
	message := &api.Events{Index: req.After}
	if message.Index == 0 && !req.Since.IsZero() {
		s.past.flush(s.Replica.Snapshot)
		message = s.past.since(req.Since)
		s.past.addStored(message, req.Since, s.Timestamp())
	}
	if message.Index == 0 {
		message.Index = s.Replica.Index()
	}
	watch := s.Replica.Watch(message.Index)
	trail := s.newAuditReader(ctx, req)
	for idle := false; ; {
		trail.addTo(message)
		if !idle || len(message.Events) > 0 {
			if err := send(message); err != nil {
				return err
			}
			wait.Sleep(ctx, eventsRest)
		}
		deltas, err := s.nextChanges(ctx, watch)
		idle = errors.Is(err, context.DeadlineExceeded)
		switch {
		case idle:
			message = &api.Events{Index: message.Index}
		case errors.Is(err, store.ErrTooOld):
			message = &api.Events{Index: s.Replica.Index(), Missed: true}
			watch = s.Replica.Watch(message.Index)
		case err != nil:
			return err
		default:
			message = eventsOf(s.Replica.Snapshot(), deltas, s.Timestamp())
		}
	}
}

// nextChanges waits for changes, and returns context.DeadlineExceeded after eventsLook. It fails once this manager is
// not the leader any more, unless the caller asked for this manager's own replica.
func (s *Server) nextChanges(ctx context.Context, watch *store.Watch) ([]store.Delta, error) {
	look, cancel := context.WithTimeout(ctx, eventsLook)
	defer cancel()
	deltas, err := watch.Next(look)
	switch {
	case ctx.Err() != nil:
		return nil, api.Errorf(api.CodeUnavailable, "this manager is shutting down: ask another")
	case !s.Leads() && rpc.ReadIn(ctx) != api.ReadStale:
		return nil, api.Errorf(api.CodeUnavailable, "this manager is not the leader any more")
	}
	return deltas, err
}

// eventsOf translates changes to events for users.
func eventsOf(snap *api.Snapshot, deltas []store.Delta, now time.Time) *api.Events {
	message := &api.Events{}
	for _, d := range deltas {
		message.Index = d.Index
		for i, c := range d.Changes {
			before := cmp.Or(d.Before[i], &api.Change{})
			event := api.ClusterEvent{At: now, Kind: c.Ref().Kind, ID: c.Ref().ID, By: d.By}
			emit := func(what, why string) {
				event.What, event.Why = what, why
				message.Events = append(message.Events, event)
			}
			switch {
			case c.Node != nil && c.Delete:
				event.Name = c.Node.Hostname
				emit(label.EventRemoved, "")
			case c.Node != nil:
				event.Name = c.Node.Hostname
				nodeEvents(before.Node, c.Node, emit)
			case c.Service != nil && c.Delete:
				event.Name, event.Stack = c.Service.Spec.Name, c.Service.Stack
				emit(label.EventRemoved, "")
			case c.Service != nil:
				event.Name, event.Stack = c.Service.Spec.Name, c.Service.Stack
				serviceEvents(before.Service, c.Service, emit)
			case c.Task != nil:
				event.Name, event.Service, event.Stack = snap.TaskName(c.Task), c.Task.ServiceName, c.Task.Stack
				if node := snap.Nodes[c.Task.NodeID]; node != nil {
					event.Node = node.Hostname
				}
				sessionEvent(before.Task, c.Task, emit)
				taskEvents(before.Task, c.Task, emit)
			case c.Network != nil:
				event.Name, event.Stack = c.Network.Name, c.Network.Stack
				networkEvents(before.Network, &c, emit)
			case c.File != nil && c.File.Class.HasEvents():
				event.Kind, event.Name, event.Stack = api.Kind(c.File.Class), c.File.Name, c.File.Stack
				fileEvents(before.File, &c, emit)
			}
		}
	}
	return message
}

func nodeEvents(before, n *api.Node, emit func(what, why string)) {
	if before == nil {
		emit(label.EventJoined, "as a "+string(n.Role))
		return
	}
	if n.State != before.State {
		emit(string(n.State), "")
	}
	if n.Availability != before.Availability {
		emit(map[api.Availability]string{
			api.AvailabilityActive: "activated", api.AvailabilityPause: "paused", api.AvailabilityDrain: "draining",
		}[n.Availability], "")
	}
	if n.Role != before.Role {
		emit(map[api.Role]string{api.RoleManager: "promoted", api.RoleWorker: "demoted"}[n.Role], "")
	}
	if !maps.Equal(n.Labels, before.Labels) {
		emit(label.EventUpdated, "its labels")
	}
}

func serviceEvents(before, svc *api.Service, emit func(what, why string)) {
	if a := svc.Spec.Task.Attended; a != nil {
		if before == nil {
			emit(a.Session.What, describeSession(&a.Session))
		}
		return
	}
	if before == nil {
		emit(label.EventCreated, "")
		return
	}
	was, is := before.Spec.Replicas, svc.Spec.Replicas
	rollsBack := svc.Update.IsRollback() && (before.Update == nil || before.Update.State != svc.Update.State)
	switch {
	case svc.SpecVersion == before.SpecVersion && was != is:
		emit("scaled", fmt.Sprintf("from %d to %d replicas", was, is))
	case newRun(before, svc) != nil:
		run := newRun(before, svc)
		emit("triggered", fmt.Sprintf("run %d: %s", run.Number, run.Trigger))
	case before.HookRun != nil && svc.HookRun != nil && !slices.Equal(before.HookRun.Env, svc.HookRun.Env):
		emit("triggered", "a holder or the entrances have changed")
	case rollsBack: // has the event of its state, below
	case isRestart(before.Spec, svc.Spec):
		emit(string(api.ActionRestarted), "")
	case !reflect.DeepEqual(before.Spec, svc.Spec):
		emit(label.EventUpdated, "")
	}
	if before.InCanary() && svc.Update.Running() && !svc.Update.IsRollback() && !svc.Update.Canary && svc.SpecVersion == before.SpecVersion {
		emit("promoted", "")
	}
	if u := svc.Update; u != nil && u.Verdict != nil && (before.Update == nil || !reflect.DeepEqual(u.Verdict, before.Update.Verdict)) {
		emit(label.EventWarning, u.Verdict.Why)
	}
	// The start of an update is the event "updated" above; its tasks have events of their own.
	if u := svc.Update; u != nil && u.State != api.UpdateRunning && (before.Update == nil || u.State != before.Update.State) {
		emit(updateEvent(u), u.Message)
	}
}

// isRestart reports whether a change replaces the tasks, and changes no setting.
func isRestart(before, next api.ServiceSpec) bool {
	isForced := next.Task.Forced > before.Task.Forced
	next.Task.Forced = before.Task.Forced
	return isForced && reflect.DeepEqual(before, next)
}

// updateEvent names the event for the new state of an update or a rollback.
func updateEvent(u *api.UpdateStatus) string {
	switch {
	case u.IsRollback():
		return string(u.State)
	case u.State == api.UpdatePaused:
		return label.EventUpdatePaused
	}
	return "update " + string(u.State)
}

// newRun returns the run that a change adds to a job, or nil.
func newRun(before, job *api.Service) *api.JobRun {
	return job.Job.Last(func(r *api.JobRun) bool {
		return before.Job.Last(func(old *api.JobRun) bool { return old.Number >= r.Number }) == nil
	})
}

// taskEvents reports that a task runs, its warnings, and how it ended.
func taskEvents(before, t *api.Task, emit func(what, why string)) {
	if before != nil && t.Status.Warning(before.Status) != "" {
		emit(label.EventWarning, t.Status.Warning(before.Status))
	}
	state := t.Status.State
	if before != nil && before.Status.State == state || state != api.TaskRunning && !state.Terminal() {
		return
	}
	why := t.Status.Message
	if !t.IsWanted() { // otherwise Reason explains why the task was created
		why = cmp.Or(why, t.Reason)
	}
	why, _, _ = strings.Cut(why, "\n") // the rest is the task's output
	emit(string(state), why)
}

// sessionEvent reports a user's access to a task.
func sessionEvent(before, t *api.Task, emit func(what, why string)) {
	session := t.Session
	if session == nil || before != nil && before.Session != nil && before.Session.At.Equal(session.At) {
		return
	}
	emit(session.What, describeSession(session))
}

func describeSession(session *api.Session) string {
	return strings.TrimSuffix(fmt.Sprintf("by %s: %s", session.By, session.Detail), ": ")
}
