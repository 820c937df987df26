package attach

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Attach connects a user with a task, through this manager and the task's node. The leader records
// the access first, so that it appears in the events.
func (s *Server) Attach(ctx context.Context, req *api.AttachRequest, user *rpc.Duplex) error {
	what, detail := req.Describe()
	if what == "" {
		return api.Errorf(api.CodeInvalid, "manager %s runs an older version of orch, which does not know this command: upgrade it", s.hostname())
	}
	session := api.Session{By: s.nameOf(rpc.CallerOf(ctx)), What: what, Detail: detail}
	if req.Run != nil {
		return s.attachRun(ctx, req, session, user)
	}
	if req.Forward != nil {
		s.sessions.forgetIf(req.ID, func(task api.TaskID) bool { return superseded(s.Replica.LastKnown(), task, req.Task) })
	}
	if req.Exec != nil {
		req.ID = "" // each command is a session of its own, with an event
	}
	task, err := s.open(ctx, req.ID, req.Task, session)
	if err != nil {
		return err
	}
	if !s.HasLeader() && !s.reaches(ctx, &task.Node) { // the user can still ask another manager
		return feature.CutOff()
	}
	if err := user.SendJSON(api.FrameAttached, api.Attached{Task: task.Name, Node: task.Node.Hostname}); err != nil {
		return err
	}
	if req.Forward != nil && req.Forward.Port == 0 {
		return nil
	}
	err = s.relay(ctx, req, task, user)
	if code := api.CodeOf(err); code == api.CodeNotFound || code == api.CodeUnavailable {
		s.sessions.forget(req.ID) // the next stream may use another task of the service
	}
	return err
}

// reaches reports whether a node answers this manager.
func (s *Server) reaches(ctx context.Context, node *api.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, feature.CheckTimeout)
	defer cancel()
	_, err := rpc.Do(ctx, s.Peers.Node(node), api.CallClock, &api.Empty{})
	return err == nil
}

// relay connects a user with a task's node.
func (s *Server) relay(ctx context.Context, req *api.AttachRequest, task *api.OpenedTask, user *rpc.Duplex) error {
	there := *req
	there.Task = string(task.ID)
	stream, err := rpc.Open(ctx, s.Peers.Node(&task.Node), api.CallTaskAttach, &there)
	if err == nil {
		err = rpc.Relay(ctx, user, stream)
	}
	if err == nil || ctx.Err() != nil || errors.As(err, new(*api.Error)) {
		return err
	}
	return api.Errorf(api.CodeUnavailable, "lost the connection to node %s, where %s runs: %v", task.Node.Hostname, task.Name, err)
}

// open has the leader record a session, and returns its task. Further streams with the same ID belong to
// the session, and are not recorded.
func (s *Server) open(ctx context.Context, id, task string, session api.Session) (*api.OpenedTask, error) {
	key := session.By + " " + session.What + " " + task
	if opened := s.sessions.get(id, key, s.Now()); opened != nil {
		return opened, nil
	}
	ctx = rpc.WithRead(rpc.WithCaller(ctx, rpc.Caller{Local: true}), api.ReadLeased)
	opened, err := rpc.Do(ctx, s.Self, api.CallOpenTask, &api.OpenTaskRequest{Task: task, Session: session})
	if err != nil {
		return nil, err
	}
	s.sessions.put(id, key, opened, s.Now())
	return opened, nil
}

// copySession is Session.What of `orch cp`.
var copySession, _ = (&api.AttachRequest{Copy: &api.Copy{}}).Describe()

// OpenTask records a user's access to a task. A manager calls it for the user.
func (s *Server) OpenTask(ctx context.Context, req *api.OpenTaskRequest) (*api.OpenedTask, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.OpenedTask, error) {
		t, err := findRunning(snap, req.Task)
		if req.Session.What == copySession && api.CodeOf(err) == api.CodeConflict {
			t, err = findEnded(snap, req.Task, err)
		}
		if err != nil {
			return nil, nil, err
		}
		next, session := *t, req.Session
		session.At = s.Timestamp()
		next.Session = &session
		return []api.Change{{Task: &next}}, openedTask(snap, t, snap.Nodes[t.NodeID]), nil
	})
}

func openedTask(snap *api.Snapshot, t *api.Task, node *api.Node) *api.OpenedTask {
	return &api.OpenedTask{ID: t.ID, Name: snap.TaskName(t), Node: api.Node{ID: node.ID, Hostname: node.Hostname, Addr: node.Addr, APIPort: node.APIPort}}
}

// nameOf returns the name of a user, or of the manager whose local socket a user has called.
func (s *Server) nameOf(caller rpc.Caller) string {
	snap := s.Replica.Snapshot()
	if caller.Role == api.RoleUser && snap.Cluster != nil {
		if user := snap.Cluster.User(caller.Node); user != nil {
			return user.Name
		}
	}
	if caller.Local {
		return s.hostname()
	}
	return find.Hostname(snap, caller.Node)
}

func (s *Server) hostname() string { return find.Hostname(s.Replica.Snapshot(), s.Node) }

// findRunning finds a running task by name or ID, or the first running task of a service. Names may
// omit the stack if that is unambiguous.
func findRunning(snap *api.Snapshot, ref string) (*api.Task, error) {
	if ref == "" {
		return nil, api.Errorf(api.CodeInvalid, "name a task or a service")
	}
	svc, t, err := find.Either(snap, ref)
	if err != nil {
		return nil, err
	}
	if t != nil {
		return t, checkRunning(snap, t)
	}
	running := slices.DeleteFunc(find.Tasks(snap, svc.ID), func(t *api.Task) bool { return checkRunning(snap, t) != nil })
	if len(running) == 0 {
		return nil, api.Errorf(api.CodeConflict, "service %s has no running task (see `orch service ps %s`)", svc.Spec.Name, svc.Spec.Name)
	}
	return slices.MinFunc(running, func(a, b *api.Task) int {
		return cmp.Or(cmp.Compare(doubts(a), doubts(b)), cmp.Compare(snap.TaskName(a), snap.TaskName(b)), b.CompareAge(a))
	}), nil
}

// superseded reports whether a session's task has ended, or ref now means a better task.
func superseded(snap *api.Snapshot, id api.TaskID, ref string) bool {
	t := snap.Tasks[id]
	if t == nil || checkRunning(snap, t) != nil {
		return true
	}
	best, err := findRunning(snap, ref)
	return err == nil && !t.IsWanted() && doubts(best) == 0
}

// findEnded finds an ended task by name or ID, or the one of a service that has ended last. Its node may still
// have the container. Without such a task it returns notRunning.
func findEnded(snap *api.Snapshot, ref string, notRunning error) (*api.Task, error) {
	svc, t, err := find.Either(snap, ref)
	if err != nil {
		return nil, err
	}
	tasks := []*api.Task{t}
	if t == nil {
		tasks = find.Tasks(snap, svc.ID)
	}
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool {
		return t.IsLive() || t.Status.ContainerID == "" || t.Spec.Attended != nil
	})
	if len(tasks) == 0 {
		return nil, notRunning
	}
	t = slices.MaxFunc(tasks, func(a, b *api.Task) int { return cmp.Or(a.Status.At.Compare(b.Status.At), a.CompareAge(b)) })
	return t, checkReachable(snap, t)
}

// doubts is 0 for a task that runs and will continue to run, and higher for others.
func doubts(t *api.Task) (n int) {
	if !t.IsRunning() {
		n++
	}
	if !t.IsWanted() {
		n += 2
	}
	return n
}

// checkRunning returns an error unless a task's program runs on a node that can be reached.
func checkRunning(snap *api.Snapshot, t *api.Task) error {
	name, state := snap.TaskName(t), t.Status.State
	switch {
	case state.Terminal():
		return api.Errorf(api.CodeConflict, "task %s has ended: %s", name, cmp.Or(t.Status.Message, string(state)))
	case state.Before(api.TaskStarting):
		return api.Errorf(api.CodeConflict, "task %s does not run yet, it is %s (see `orch why %s`)", name, state, t.ID)
	}
	return checkReachable(snap, t)
}

func checkReachable(snap *api.Snapshot, t *api.Task) error {
	if node := snap.Nodes[t.NodeID]; node == nil || node.State == api.NodeDown {
		return api.Errorf(api.CodeUnavailable, "task %s cannot be reached: its node %s is down", snap.TaskName(t), find.Hostname(snap, t.NodeID))
	}
	return nil
}
